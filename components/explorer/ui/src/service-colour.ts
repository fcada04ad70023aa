/** The style sheet has those first that differ most. */
export const COLOURS = 10
const STORAGE_KEY = 'vivace.colours'
/** Services beyond this number get the colour of their hash. */
const MAX_STORED = 1000

function stored(): Map<string, number> {
  try {
    return new Map(JSON.parse(localStorage.getItem(STORAGE_KEY) ?? '[]') as [string, number][])
  } catch {
    return new Map()
  }
}

let colours = stored()

function save(): void {
  try {
    localStorage.setItem(STORAGE_KEY, JSON.stringify([...colours]))
  } catch {
    // The storage is full: the colours last for this page load.
  }
}

/**
 * A service keeps its colour in all views and across page loads. It gets the least used colour: a hash would give two of
 * five services the same colour more often than not.
 */
export function serviceColour(service: string): number {
  // Another tab may have assigned one.
  if (!colours.has(service) && colours.size < MAX_STORED) colours = new Map([...stored(), ...colours])
  const known = colours.get(service)
  if (known !== undefined) return known
  if (colours.size >= MAX_STORED)
    return [...service].reduce((hash, letter) => (hash * 31 + letter.charCodeAt(0)) >>> 0, 0) % COLOURS
  const uses = Array.from({ length: COLOURS }, () => 0)
  for (const colour of colours.values()) uses[colour] = (uses[colour] ?? 0) + 1
  const colour = uses.indexOf(Math.min(...uses))
  colours.set(service, colour)
  save()
  return colour
}

/** The colours of at most ten services. Of two with one colour, the later gets a free one. */
export function distinctColours(services: string[]): number[] {
  const wanted = services.map(serviceColour)
  const free = Array.from({ length: COLOURS }, (_, i) => i).filter((colour) => !wanted.includes(colour))
  return wanted.map((colour, i) => (wanted.indexOf(colour) < i ? (free.shift() ?? colour) : colour))
}

/** Gives the first ten services of a page different colours, which they keep. */
export function distinguish(services: string[]): void {
  const shown = [...new Set(services)].slice(0, COLOURS)
  const before = shown.map(serviceColour)
  const changed = distinctColours(shown).flatMap((colour, i) =>
    colour === before[i] ? [] : [[shown[i] ?? '', colour] as const],
  )
  for (const [service, colour] of changed) colours.set(service, colour)
  if (changed.length > 0 && colours.size <= MAX_STORED) save()
}
