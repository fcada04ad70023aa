import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useEffect, useMemo, useRef } from 'preact/hooks'
import { count } from '../../format'
import { Failure } from '../../parts/common'
import { useLoad } from '../../parts/load'
import { attributeLimits } from '../../tenants'
import { useFocus } from '../focus'
import type { TraceData } from '../model'
import { Phrase, usePhrase } from '../panel/marked'
import type { TraceState } from '../state'
import { MessageIds, readCalls, type Call } from './calls'
import { Totals } from './head'
import { ItemView } from './items'
import { serverSource, workerSource } from './sources'
import { findHits, interleave, type Hit } from './steps'
import { turnsOf } from './turns'
import './conversation.css'

/** So many calls are loaded without a click, to find a text or a tool in them. */
const SEARCHED_CALLS = 1000

const isSame = (a: Hit, b: Hit | undefined): boolean => a.key === b?.key && a.message === b.message

/** All calls to language models in a trace, each with the messages that it adds, and the tools between them. */
export function Conversation({ state, trace }: { state: TraceState; trace: TraceData }): VNode {
  const outline = state.outline.value
  const total = state.callCount.value
  const source = useMemo(() => (outline ? serverSource(outline) : workerSource(state, trace)), [])
  const ids = useMemo(() => new MessageIds(), [])
  /** The page that is loaded next, and the calls before it. */
  const asked = useSignal<{ cursor?: string; before: Call[] }>({ before: [] })
  const { cursor, before } = asked.value
  const loaded = useLoad(total ? (cursor ?? '') : null, async (signal) => {
    const { spans, next } = await source.page(cursor, signal)
    const more = spans.length > 0 ? await readCalls(source, spans, ids, attributeLimits.peek(), signal) : []
    return { calls: [...before, ...more], next }
  })
  const work = useLoad(total ? 'work' : null, (signal) => source.work(signal))
  const { calls = [], next } = loaded.data ?? {}
  const turns = useMemo(() => turnsOf(calls, ids), [loaded.data])
  const items = useMemo(
    () => interleave(turns, work.data?.steps ?? [], turns.length > 0 && !next),
    [turns, work.data],
  )
  const area = useRef<HTMLDivElement>(null)
  useFocus(area, source)
  const loadMore = (): void => void (next && (asked.value = { cursor: next, before: calls }))

  const phrase = usePhrase(state)
  const matches = state.matches.value
  const hits = useMemo(() => {
    const found = phrase ? findHits(items, phrase) : []
    if (found.length > 0 || !phrase || source.remote) return found
    // A condition, or a text in other attributes.
    const keys = new Set(Array.from(matches ?? [], String))
    return items.flatMap(({ span: { key } }): Hit[] => (keys.has(key) ? [{ key }] : []))
  }, [items, phrase, matches])
  const current = useSignal<Hit | undefined>(undefined)
  const goTo = (hit: Hit | undefined): void => {
    current.value = hit && { ...hit }
    if (hit) source.show(hit.key)
  }
  const place = hits.findIndex((hit) => isSame(hit, current.value))
  const isSelected = ({ key }: Hit): boolean => key === String(state.active.peek())
  useEffect(() => goTo(hits.find(isSelected) ?? hits[0]), [phrase, hits[0]?.key, hits[0]?.message])
  useEffect(() => {
    const step = (by: number): void => goTo(hits.at((place < 0 ? Math.min(0, by) : place + by) % hits.length))
    state.finder.value = phrase ? { count: hits.length, place, isPartial: Boolean(next), step } : null
    return () => void (state.finder.value = null)
  }, [phrase, hits, place, next])
  const isShown = items.some(({ span }) => span.key === current.value?.key)
  useEffect(() => {
    const element = area.current?.querySelector('.current')
    ;(element?.querySelector('mark') ?? element)?.scrollIntoView({ block: 'center' })
  }, [current.value, isShown])
  // Prompts on the server are downloaded only until there is a match.
  const wantsMore = current.value ? !isShown || (phrase && !source.remote) : phrase
  useEffect(() => {
    if (wantsMore && calls.length < SEARCHED_CALLS) loadMore()
  }, [wantsMore, next])
  const nextFailure = (): void => {
    const failed = work.data?.steps.filter(({ isTool, error }) => isTool && error) ?? []
    const step = failed[(failed.findIndex(({ key }) => key === current.value?.key) + 1) % failed.length]
    goTo(step && { key: step.key })
  }

  return (
    <div ref={area} id="spans" class="scroll turns" tabIndex={0} role="region" aria-label="Calls to models">
      {total === 0 && <p class="muted">No span of this trace is a call to a language model.</p>}
      {work.data && <Totals work={work.data} calls={total ?? 0} onFailure={nextFailure} />}
      {work.error !== undefined && !work.loading && <Failure error={work.error} retry={work.retry} />}
      {turns.length > 0 && turns.every(({ call, messages }) => call.prompt && messages.length === 0) && (
        <p class="hint">
          These spans have no messages. Most instrumentations record them only when told to, and some send
          them as logs.
        </p>
      )}
      <Phrase.Provider value={phrase}>
        <ol>
          {items.map((item) => (
            <ItemView
              key={item.span.key}
              item={item}
              source={source}
              hit={current.value?.key === item.span.key ? current.value : undefined}
            />
          ))}
        </ol>
      </Phrase.Provider>
      {loaded.error !== undefined && !loaded.loading && <Failure error={loaded.error} retry={loaded.retry} />}
      <p class="muted" role="status">
        {loaded.loading ? 'Loading…' : total ? `${calls.length} of ${count(total, 'call')}` : ''}{' '}
        {next && (
          <button type="button" onClick={loadMore}>
            Show later calls
          </button>
        )}
      </p>
    </div>
  )
}
