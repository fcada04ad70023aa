import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { search } from '../api/search'
import { ago } from '../format'
import { Failure } from '../parts/common'
import { useLoad } from '../parts/load'
import type { Range } from '../range'
import { go, link } from '../route'
import { traceLink } from '../search/links'
import type { ErrorGroup } from './groups'
import { LOGGED_TYPE, MESSAGE, TYPE } from './labels'

interface Props {
  /** The query of an error group, and the last interval in which it has a span. */
  spans: string
  lastSeen: Range
  group: ErrorGroup
}

/** Opens a recent trace of an error group. It is searched on a click, since that reads more than the rest of the row. */
export function ExampleLink({ spans, lastSeen, group }: Props): VNode {
  const isWanted = useSignal(false)
  const [from, to] = [Math.floor(lastSeen.start * 1000), Math.ceil(lastSeen.end * 1000)]
  const list = link('search', { q: spans, from: String(from), to: String(to) })
  const { error, loading, retry } = useLoad(isWanted.value ? spans : null, async (signal) => {
    // TraceQL cannot ask for spans without an event, so the example is picked from several.
    const events = [TYPE, MESSAGE, LOGGED_TYPE].filter((field) => group.betterEvents.includes(field))
    const { traces } = await search(
      spans,
      lastSeen,
      { limit: events.length > 0 ? 20 : 1, columns: events },
      signal,
    )
    const example = traces
      .flatMap((trace) => trace.spans.map((span) => ({ trace, span })))
      .find(({ span }) => !events.some((field) => span.values.has(field.slice('event.'.length))))
    if (!signal.aborted) go(example ? traceLink(example.trace, example.span.id) : list)
  })
  const open = (event: MouseEvent): void => {
    // A new tab or window gets the list of these traces.
    if (event.ctrlKey || event.metaKey || event.shiftKey) return
    event.preventDefault()
    isWanted.value = true
  }
  if (error !== undefined && !loading) return <Failure error={error} retry={retry} />
  return (
    <a href={list} onClick={open}>
      {loading ? 'Loading…' : ago(from)}
    </a>
  )
}
