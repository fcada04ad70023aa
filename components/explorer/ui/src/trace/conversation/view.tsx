import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useMemo, useRef } from 'preact/hooks'
import { count, duration } from '../../format'
import { Failure, serviceClass } from '../../parts/common'
import { Icon } from '../../parts/icon'
import { useLoad } from '../../parts/load'
import { attributeLimits } from '../../tenants'
import { useFocus } from '../focus'
import type { TraceData } from '../model'
import { MessageItem } from '../panel/conversation'
import { Truncated } from '../panel/value'
import type { TraceState } from '../state'
import { MessageIds, readCalls, type Call, type Source } from './calls'
import { serverSource, workerSource } from './sources'
import { turnsOf, type Turn } from './turns'

function TurnItem({ turn, number, source }: { turn: Turn; number: number; source: Source }): VNode {
  const { call, messages, repeated } = turn
  return (
    <li class="turn">
      <h2 class={serviceClass(call.service)}>
        <span class="dot" /> {call.error && <Icon name="alert" label="failed" />}{' '}
        <button type="button" class="link" title="Show this span" onClick={() => source.show(call.key)}>
          {number}. {call.name || 'unnamed'}
        </button>{' '}
        <span class="muted">
          {[
            ...call.facts,
            duration(call.length),
            ...(repeated > 0 ? [count(repeated, 'earlier message')] : []),
          ].join(' · ')}
        </span>
      </h2>
      {!call.prompt && (
        <p class="hint truncated">This prompt was not loaded: it is in the details of the span.</p>
      )}
      <ol class="messages">
        {messages.map((message, i) => (
          <MessageItem key={i} message={message} label={`message ${i + 1} of call ${number}`} />
        ))}
      </ol>
      {call.limit && <Truncated limit={call.limit} what="a message of this call" />}
    </li>
  )
}

/** All calls to language models in a trace, each with the messages that it adds. */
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
  const { calls = [], next } = loaded.data ?? {}
  const turns = useMemo(() => turnsOf(calls, ids), [loaded.data])
  const area = useRef<HTMLDivElement>(null)
  useFocus(area, source)
  return (
    <div ref={area} id="spans" class="scroll turns" tabIndex={0} role="region" aria-label="Calls to models">
      {total === 0 && <p class="muted">No span of this trace is a call to a language model.</p>}
      {turns.length > 0 && turns.every(({ call, messages }) => call.prompt && messages.length === 0) && (
        <p class="hint">
          These spans have no messages. Most instrumentations record them only when told to, and some send
          them as logs.
        </p>
      )}
      <ol>
        {turns.map((turn, i) => (
          <TurnItem key={turn.call.key} turn={turn} number={i + 1} source={source} />
        ))}
      </ol>
      {loaded.error !== undefined && !loaded.loading && <Failure error={loaded.error} retry={loaded.retry} />}
      <p class="muted" role="status">
        {loaded.loading ? 'Loading…' : total ? `${calls.length} of ${count(total, 'call')}` : ''}{' '}
        {next && (
          <button type="button" onClick={() => (asked.value = { cursor: next, before: calls })}>
            Show later calls
          </button>
        )}
      </p>
    </div>
  )
}
