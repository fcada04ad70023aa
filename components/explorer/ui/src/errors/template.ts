/** Masks the variable parts of error messages, so that `order 17 not found` and `order 42 not found` are one error. */
import { plainPattern } from '../traceql'

export interface Part {
  text: string
  /** For a variable part, the RE2 pattern that matches all its values. */
  pattern?: string
}

/** Only this much of a line is compared: stack traces and request bodies may follow. */
const MAX_LENGTH = 200
/** A word includes the punctuation around it, as its pattern does. Otherwise `-5` would match the template of `5` as well as its own. */
const TOKENS = /"[^"]*"|\B'[^']*'|[\w.:@+-]+|./gsu
const wordWith = (pattern: string): string => `[\\w.:@+-]*(${pattern})[\\w.:@+-]*`
const VARIABLE = /\d|\w@/
/** As `VARIABLE`, but no number of up to five digits. */
const VARIABLE_BUT_NO_CODE = /\d{6}|\d[.:@+-]+\d|\d[.:@+-]*[A-Za-z_]|[A-Za-z_][.:@+-]*\d|\w@/
/** Status codes tell errors apart. */
const BEFORE_CODE = /\b(?:http|status|code|errno|sqlstate|indicate success)\W{0,3}$/i

function patternOf(token: string, before: string): string | undefined {
  if (/^"./s.test(token)) return '"[^"\\n]*"'
  if (/^'./s.test(token)) return "'[^'\\n]*'"
  if (!VARIABLE.test(token)) return undefined
  const variable = BEFORE_CODE.test(before) ? VARIABLE_BUT_NO_CODE : VARIABLE
  return variable.test(token) ? wordWith(variable.source) : undefined
}

/** A first line that only announces the error, as those of Prisma and of Python's tracebacks do. */
const PREAMBLE = /(?::| invocation in)\s*$/
/** The lines between a preamble and the error: empty or indented ones, paths, source code and lists. */
const SKIPPED_START = '\\t\\r \\d/→>^|{}\\[\\]-'
const SKIPPED = `(\\n([${SKIPPED_START}][^\\n]*)?)`
const [CUT, MORE_LINES, BEFORE_REASON, ONLY_SKIPPED] = ['.+', '\\n.*', `${SKIPPED}*\\n`, `${SKIPPED}+`]
const REASON = new RegExp(`^${BEFORE_REASON}(?=[^\\n${SKIPPED_START}])`)

/** The parts of a line. Where it is cut, they end with a fixed one, and their texts are shorter than the line. */
function partsOf(line: string): Part[] {
  const parts: Part[] = []
  let fixed = ''
  // Variable parts do not count towards the length, so that all messages of a kind are cut at the same word.
  let length = 0
  for (const [token] of line.matchAll(TOKENS)) {
    if (length > MAX_LENGTH) break
    const pattern = patternOf(token, fixed)
    length += pattern ? 4 : token.length
    if (pattern) parts.push({ text: fixed }, { text: token, pattern })
    fixed = pattern ? '' : fixed + token.slice(0, MAX_LENGTH)
  }
  return [...parts, { text: fixed }]
}

/** Splits a message into fixed and variable parts: quoted text, addresses, and words with a digit, such as ids and times. */
export function template(message: string, mayBePreamble: boolean = true): Part[] {
  // Some messages, such as Prisma's, begin with an empty line.
  const line = /^\s*[^\n]*/.exec(message)?.[0] ?? ''
  const parts = partsOf(line)
  const end = parts.reduce((length, { text }) => length + text.length, 0)
  const rest = message.slice(end)
  if (!rest) return parts
  if (end < line.length) return [...parts, { text: rest, pattern: CUT }]
  if (!mayBePreamble || !PREAMBLE.test(line)) return [...parts, { text: rest, pattern: MORE_LINES }]
  const skipped = REASON.exec(rest)?.[0]
  if (!skipped) return [...parts, { text: rest, pattern: ONLY_SKIPPED }]
  return [...parts, { text: skipped, pattern: BEFORE_REASON }, ...template(rest.slice(skipped.length), false)]
}

/** Whether a part stands for text that is not compared. */
export const isRest = ({ pattern = '' }: Part): boolean =>
  [CUT, MORE_LINES, BEFORE_REASON, ONLY_SKIPPED].includes(pattern)

/** What is shown for a variable part. A word keeps the punctuation that ends it. */
export function masked(part: Part): string {
  if (part.pattern === BEFORE_REASON) return ' … '
  return isRest(part) ? '…' : `*${/[.:]$/.exec(part.text)?.[0] ?? ''}`
}

/** The regular expression for all messages of a template. It also identifies the template. */
export const templatePattern = (parts: Part[]): string =>
  parts.map(({ text, pattern }) => pattern ?? plainPattern(text)).join('')

/** Unmasks the parts that are the same in all messages of a template. */
export const commonTemplate = ([first = [], ...others]: Part[][]): Part[] =>
  first.map((part, i) =>
    !isRest(part) && others.every((other) => other[i]?.text === part.text) ? { text: part.text } : part,
  )
