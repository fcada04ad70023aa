import { mask } from '../query'

/** What can be completed at a place of a query. `from` is where the word begins that is replaced. */
export type Context =
  | { kind: 'value'; attribute: string; from: number }
  | { kind: 'key'; scope: string; from: number }
  | { kind: 'attribute'; from: number }
  | { kind: 'function'; from: number }

/** Each has the attribute, and what is typed of its value. */
const COMPARISON = /([^\s{}()=~!<>&|^,]+)\s*(?:=~|!~|!=|>=|<=|=|>|<)\s*([^\s{}()&|,]*)$/
const LIST = /([^\s{}()=~!<>&|^,]+)\s+(?:not\s+)?in\s*\((?:[^(),]*,)*\s*([^\s{}()&|,]*)$/

/** Works on half-written text: braces and quotes may still be open. */
export function contextAt(text: string, at: number): Context | null {
  const before = text.slice(0, at)
  const masked = mask(before)
  const inside = masked.lastIndexOf('{') > masked.lastIndexOf('}')
  const call = /\b(?:by|select)\s*\([^()]*$|_over_time\s*\([^()]*$/.test(masked)
  if (!inside && !call) {
    const word = /(?:^|\|)\s*(\w*)$/.exec(masked)
    return word && masked.includes('|') ? { kind: 'function', from: at - (word[1]?.length ?? 0) } : null
  }
  const value = COMPARISON.exec(masked) ?? LIST.exec(masked)
  if (value) {
    const typed = value[2]?.length ?? 0
    const end = value.index + (value[1]?.length ?? 0)
    return { kind: 'value', attribute: text.slice(value.index, end), from: at - typed }
  }
  // Inside of quotes that belong to no value nothing can be completed.
  if (/_$/.test(masked) && /["`]/.test(before.slice(masked.search(/_+$/)))) return null
  const name = /[^\s{}()=~!<>&|^,]*$/.exec(masked)?.[0] ?? ''
  const scope = /^(span|resource|event|link|instrumentation|parent)\./.exec(name)?.[1]
  return scope
    ? { kind: 'key', scope, from: at - name.length }
    : { kind: 'attribute', from: at - name.length }
}
