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

/** Gives the first ten services of a page different colours. Of two with one colour, the later gets another, and keeps it. */
export function distinguish(services: string[]): void {
  const shown = [...new Set(services)].slice(0, COLOURS)
  const wanted = shown.map(serviceColour)
  const free = Array.from({ length: COLOURS }, (_, i) => i).filter((colour) => !wanted.includes(colour))
  const doubles = shown.filter((_, i) => wanted.indexOf(wanted[i] ?? 0) < i)
  for (const service of doubles) colours.set(service, free.shift() ?? 0)
  if (doubles.length > 0 && colours.size <= MAX_STORED) save()
}
