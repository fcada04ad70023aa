import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useContext } from 'preact/hooks'
import { count } from '../../format'
import { formatJson } from './json'
import { Marked, Phrase } from './marked'
import { formatSql } from './sql'
import { collapsedLines, formatStack, isStackTrace, type StackSection } from './stack'
import type { Token } from './token'
import type { Limit } from './truncation'

/** What is shown of a long value at first. */
const CHARACTERS = 240
const LINES = 24
/** Longer values are not highlighted: that takes an element for each token. */
const MAX_FORMATTED = 200_000
const SQL_KEY = /^db\.(statement|query\.text)$|(^|[._])(sql|query)$/

const line = (tokens: Token[], i: number): VNode => (
  <div key={i}>
    {tokens.map(({ text, style }) => (style ? <span class={`token-${style}`}>{text}</span> : text))}
  </div>
)

function More({ open, what, onClick }: { open: boolean; what: string; onClick: () => void }): VNode {
  return (
    <button type="button" class="link" aria-expanded={open} onClick={onClick}>
      {open ? 'Show less' : `Show ${what}`}
    </button>
  )
}

/** Text as it is, of which a long one shows its beginning, or the part with the find text. */
export function Text({ text, shown = CHARACTERS }: { text: string; shown?: number }): VNode {
  const open = useSignal(false)
  const phrase = useContext(Phrase)
  if (text.length <= shown) return <Marked text={text} />
  const { index = 0, 0: found = '' } = phrase?.exec(text) ?? {}
  const from = index + found.length <= shown ? 0 : Math.max(0, index - shown / 4)
  const to = Math.max(from + shown, index + found.length)
  const part = `${from > 0 ? '…' : ''}${text.slice(from, to).toWellFormed()}${to < text.length ? '…' : ''}`
  return (
    <>
      <Marked text={open.value ? text : part} />{' '}
      <More
        open={open.value}
        what={count(text.length, 'character')}
        onClick={() => (open.value = !open.value)}
      />
    </>
  )
}

function Code({ lines }: { lines: Token[][] }): VNode {
  const open = useSignal(false)
  return (
    <div class="formatted code">
      {(open.value ? lines : lines.slice(0, LINES)).map(line)}
      {lines.length > LINES && (
        <More
          open={open.value}
          what={count(lines.length, 'line')}
          onClick={() => (open.value = !open.value)}
        />
      )}
    </div>
  )
}

/** The middle of a long run of frames is collapsed, so that every cause is in sight. */
function Section({ section }: { section: StackSection }): VNode {
  const open = useSignal(false)
  const { lines } = section
  const collapsed = collapsedLines(section)
  if (!collapsed || open.value) return <>{lines.map(line)}</>
  const [from, to] = collapsed
  return (
    <>
      {lines.slice(0, from).map(line)}
      <More open={false} what={count(to - from, 'more line')} onClick={() => (open.value = true)} />
      {lines.slice(to).map(line)}
    </>
  )
}

/** A stack trace, JSON or SQL laid out for reading; null for any other text. */
export function formatted(key: string, text: string): VNode | null {
  if (text.length > MAX_FORMATTED) return null
  const lines = formatJson(text) ?? (SQL_KEY.test(key) ? formatSql(text) : null)
  if (lines)
    return lines.length === 1 && text.length <= 48 && !SQL_KEY.test(key) ? null : <Code lines={lines} />
  if (!isStackTrace(key, text)) return null
  return (
    <div class="formatted stack code" tabIndex={0}>
      {formatStack(text).map((section, i) => (
        <Section key={i} section={section} />
      ))}
    </div>
  )
}

export function Truncated({ limit, what = 'this value' }: { limit: Limit; what?: string }): VNode {
  return (
    <p class="hint truncated">
      Most likely truncated: {what} has reached the {count(limit.bytes, 'byte')} of{' '}
      {limit.byKey ? (
        <>
          <code>max_long_attribute_bytes</code> or <code>attribute_limits</code>. Raise that limit to store
          the rest.
        </>
      ) : (
        <>
          <code>max_attribute_bytes</code>. Raise that limit to store the rest, or set{' '}
          <code>max_long_attribute_bytes</code> for prompts, stack traces and SQL.
        </>
      )}
    </p>
  )
}
