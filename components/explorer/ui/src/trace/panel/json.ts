// JSON in attributes, which the server may have truncated. It is tokenized, not parsed: integers keep all their digits.
import type { Token } from './token'

/** A string may lack its end. */
const TOKEN =
  /\s*("[^"\\]*(?:\\.[^"\\]*)*(?:"|\\?$)|[{}[\]:,]|-?[\d.eE+-]+|true|false|null|NaN|[a-z]{1,4}$)/gy
const MAX_INDENT = 24

const isOpening = (token = ''): boolean => token === '{' || token === '['
const isClosing = (token = ''): boolean => token === '}' || token === ']'

/** Null unless the text is a JSON object or array, or the beginning of one. */
function tokenize(text: string): string[] | null {
  if (!/^\s*(\{\s*["}]|\[)/.test(text)) return null
  const found = [...text.matchAll(TOKEN)]
  const last = found.at(-1)
  if (!last || last.index + last[0].length < text.trimEnd().length) return null
  const tokens = found.map(([, token = '']) => token)
  let depth = 0
  const endsEarly = (token: string, i: number): boolean =>
    (depth += Number(isOpening(token)) - Number(isClosing(token))) <= 0 && i < tokens.length - 1
  return tokens.some(endsEarly) ? null : tokens
}

/** The text indented, as lines. Arrays of scalars stay on one line. */
export function formatJson(text: string): Token[][] | null {
  const tokens = tokenize(text)
  if (!tokens) return null
  const lines: Token[][] = [[]]
  let [depth, inline] = [0, false]
  const add = (part: string, style = ''): void => void lines.at(-1)?.push({ text: part, style })
  const newLine = (): void => void lines.push([{ text: '  '.repeat(Math.min(depth, MAX_INDENT)), style: '' }])
  const isFlat = (from: number): boolean => {
    let end = from + 1
    while (end < tokens.length && !isOpening(tokens[end]) && !isClosing(tokens[end])) end++
    return tokens[from] === '[' ? !isOpening(tokens[end]) : isClosing(tokens[from + 1])
  }
  tokens.forEach((token, i) => {
    if (isOpening(token)) {
      add(token)
      depth++
      inline = isFlat(i)
      if (!inline) newLine()
    } else if (isClosing(token)) {
      depth--
      if (!inline) newLine()
      add(token)
      inline = false
    } else if (token === ',' || token === ':') {
      add(token === ':' || inline ? `${token} ` : token)
      if (token === ',' && !inline) newLine()
    } else add(token, tokens[i + 1] === ':' ? 'key' : token.startsWith('"') ? 'string' : 'literal')
  })
  return lines
}

/** The value of a JSON object or array; of a truncated one as much as there is. Undefined for any other text. */
export function parseLeniently(text: string): unknown {
  try {
    if (/^\s*[[{]/.test(text)) return JSON.parse(text)
  } catch {
    // It may be truncated.
  }
  const tokens = tokenize(text) ?? []
  const last = tokens.at(-1) ?? ''
  if (last.startsWith('"')) {
    // The cut may be within an escape sequence.
    const whole = /^"[^"\\]*(?:\\(?:u[0-9a-fA-F]{4}|[^u])[^"\\]*)*/.exec(last)?.[0]
    tokens[tokens.length - 1] = `${whole}"`
  }
  // At most a value, a colon, a key and a comma are incomplete.
  for (let dropped = 0; dropped <= 4 && tokens.length > 0; dropped++) {
    const open: string[] = []
    for (const token of tokens) {
      if (isOpening(token)) open.push(token === '{' ? '}' : ']')
      else if (isClosing(token)) open.pop()
    }
    try {
      return JSON.parse(tokens.join('') + open.toReversed().join(''))
    } catch {
      tokens.pop()
    }
  }
  return undefined
}
