// The browser's storage, which may be full or damaged.

/** What did not fit lasts until the page is loaded again. */
const unsaved = new Map<string, string>()

export function readLocal(key: string): unknown {
  try {
    return JSON.parse(unsaved.get(key) ?? localStorage.getItem(key) ?? 'null')
  } catch {
    return null
  }
}

/** False if the browser has refused it. */
export function writeLocal(key: string, value: unknown): boolean {
  const text = JSON.stringify(value)
  try {
    localStorage.setItem(key, text)
    unsaved.delete(key)
    return true
  } catch {
    unsaved.set(key, text)
    return false
  }
}
