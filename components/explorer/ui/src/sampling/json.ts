/** Policy documents as plain JSON values, addressed by the paths that the server's errors use. */

export type Json = Record<string, unknown>

export const isObject = (value: unknown): value is Json =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

const STRINGS_AND_NUMBERS = /"(?:\\.|[^"\\])*"|-?\d[\d.eE+-]*/g

/** Integers that a double would round become strings, which the server reads as the same number. */
export const quoteLargeIntegers = (json: string): string =>
  json.replace(STRINGS_AND_NUMBERS, (token) =>
    /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"${token}"` : token,
  )

/** `path` has keys separated by dots; the empty path is the document. */
export const getAt = (document: unknown, path: string): unknown =>
  path === ''
    ? document
    : path.split('.').reduce((value, key) => (isObject(value) ? value[key] : undefined), document)

/** A copy with one value replaced. `undefined` removes the key, and objects that this leaves empty. */
export function setAt(document: Json, path: string, value: unknown): Json {
  if (path === '') return isObject(value) ? value : document
  const [key = '', ...rest] = path.split('.')
  const old = document[key]
  const next = rest.length > 0 ? setAt(isObject(old) ? old : {}, rest.join('.'), value) : value
  const copy = { ...document, [key]: next }
  if (next === undefined || (rest.length > 0 && Object.keys(next as Json).length === 0)) delete copy[key]
  return copy
}

/** Equal whatever the order of keys. */
export function same(a: unknown, b: unknown): boolean {
  if (Array.isArray(a) && Array.isArray(b))
    return a.length === b.length && a.every((one, i) => same(one, b[i]))
  if (isObject(a) && isObject(b)) return Object.keys({ ...a, ...b }).every((key) => same(a[key], b[key]))
  return a === b
}
