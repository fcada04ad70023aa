import { useSignal } from '@preact/signals'
import type { ComponentChildren, VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import { identity, mayOperate } from '../auth/identity'
import { ago, bytes, clock, count, duration, number } from '../format'
import { Failure } from '../parts/common'
import { Icon } from '../parts/icon'
import { useLoad } from '../parts/load'
import { loadServer, type Server } from '../server'
import { Queries } from './queries'
import { Settings } from './settings'

const EVERY = 10_000
/** Shorter than `EVERY`, or the next request would cancel one that hangs before it fails. */
const TIMEOUT = 8000

interface Snapshot {
  server: Server
  at: number
}

/** Grows by so much a second between two looks at the server. Nothing after a restart. */
const rate = (now: number, before: number | undefined, seconds: number): string =>
  before === undefined || seconds <= 0 || now < before ? '' : `${number((now - before) / seconds)} per second`

/** Nothing if there is nothing to tell. */
function Fact(props: { name: string; children: ComponentChildren; note?: string }): VNode | null {
  if (props.children === null) return null
  return (
    <div>
      <dt>{props.name}</dt>
      <dd>
        {props.children} {props.note && <span class="muted">{props.note}</span>}
      </dd>
    </div>
  )
}

/** A number that this process may not know. */
const known = (value: number | null, text: (value: number) => string): string | null =>
  value === null ? null : text(value)

function Truncated({ server }: { server: Server }): VNode | null {
  const { truncated_attributes: truncated, limits } = server
  if (typeof truncated !== 'number') return null
  return (
    <>
      <h3>Truncated attributes</h3>
      {truncated === 0 ? (
        <p>
          <Icon name="check" /> None
        </p>
      ) : (
        <p>
          <b class="error-text">{count(truncated, 'attribute')}</b> exceeded <code>max_attribute_bytes</code>
          {limits.max_attribute_bytes ? ` (${count(limits.max_attribute_bytes, 'byte')} by default)` : ''}.
        </p>
      )}
    </>
  )
}

/** Zero-code instrumentation sends metrics and logs to the same endpoint, unless it is told not to. */
function RefusedSignals({ server }: { server: Server }): VNode | null {
  const refused = server.refused_signals?.filter(({ requests }) => requests > 0) ?? []
  if (refused.length === 0) return null
  return (
    <>
      <h3>Refused exports</h3>
      <ul class="list" aria-label="Refused exports">
        {refused.map(({ signal, requests }) => (
          <li key={signal}>
            {signal} <b class="error-text">{count(requests, 'request')}</b>
          </li>
        ))}
      </ul>
      <p class="small">
        Vivace takes only traces. Set <code>OTEL_METRICS_EXPORTER=none</code> and{' '}
        <code>OTEL_LOGS_EXPORTER=none</code> in the applications, or send those signals elsewhere.
      </p>
    </>
  )
}

function Receivers({ now, before }: { now: Snapshot; before: Snapshot | undefined }): VNode {
  const seconds = before ? (now.at - before.at) / 1000 : 0
  const discarded = now.server.discarded_spans.filter(({ spans }) => spans > 0)
  if (now.server.receivers.length === 0 && discarded.length === 0) {
    return (
      <section class="card">
        <h2>Receivers</h2>
        <p class="muted">
          This process has none. In a cluster, the distributors and live stores count accepted, refused and
          discarded spans in their <code>/metrics</code>.
        </p>
      </section>
    )
  }
  return (
    <section class="card">
      <h2>Receivers</h2>
      <div class="scroll" tabIndex={0} role="region" aria-label="Receivers">
        <table>
          <thead>
            <tr>
              <th>Receiver</th>
              <th>Address</th>
              <th class="number">Accepted spans</th>
              <th class="number">Refused spans</th>
            </tr>
          </thead>
          <tbody>
            {now.server.receivers.map((receiver) => {
              const old = before?.server.receivers.find(({ name }) => name === receiver.name)
              return (
                <tr key={receiver.name}>
                  <td>{receiver.name}</td>
                  <td class="code">{receiver.endpoint}</td>
                  <td class="number">
                    {receiver.accepted_spans.toLocaleString('en')}{' '}
                    <span class="muted">{rate(receiver.accepted_spans, old?.accepted_spans, seconds)}</span>
                  </td>
                  <td class={`number ${receiver.refused_spans > 0 ? 'error-text' : ''}`}>
                    {receiver.refused_spans.toLocaleString('en')}
                  </td>
                </tr>
              )
            })}
          </tbody>
        </table>
      </div>
      <h3>Discarded spans</h3>
      {discarded.length === 0 ? (
        <p>
          <Icon name="check" /> None
        </p>
      ) : (
        <ul class="list">
          {discarded.map(({ reason, spans }) => (
            <li key={reason}>
              <span class="code">{reason}</span>
              <b class="error-text">{count(spans, 'span')}</b>
            </li>
          ))}
        </ul>
      )}
      <Truncated server={now.server} />
      <RefusedSignals server={now.server} />
    </section>
  )
}

function Numbers({ server }: { server: Server }): VNode {
  const { ingest, queries, blocks, memory } = server
  const part =
    memory.used_bytes !== null && memory.limit_bytes ? memory.used_bytes / memory.limit_bytes : null
  return (
    <section class="card">
      <h2>Storage and queries</h2>
      <dl class="facts">
        <Fact name="Ingest lag">{known(ingest.lag_seconds, (s) => duration(s * 1e9))}</Fact>
        <Fact name="Not yet in blocks">{known(ingest.backlog_bytes, bytes)}</Fact>
        <Fact name="Waiting queries">{known(queries.queue_length, String)}</Fact>
        <Fact name="Blocks" note={blocks.bytes ? `with ${bytes(blocks.bytes)}` : ''}>
          {known(blocks.count, (n) => n.toLocaleString('en'))}
        </Fact>
        <Fact name="Oldest data">{known(blocks.oldest_unix_seconds, (s) => ago(s * 1000))}</Fact>
        {memory.used_bytes !== null && (
          <Fact
            name="Memory"
            note={part === null ? '' : `of ${bytes(memory.limit_bytes ?? 0)}, ${number(part * 100)} %`}
          >
            {bytes(memory.used_bytes)}
            {part !== null && (
              <meter min={0} max={1} high={0.8} value={part} aria-label="Memory against its limit" />
            )}
          </Fact>
        )}
      </dl>
    </section>
  )
}

function Status(): VNode {
  const looks = useSignal(0)
  const before = useSignal<Snapshot | undefined>(undefined)
  const loaded = useLoad<Snapshot>(String(looks.value), async (signal) => {
    const server = await loadServer(AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT)]))
    before.value = loaded.data
    return { server, at: Date.now() }
  })
  useEffect(() => {
    const timer = setInterval(() => {
      if (document.visibilityState === 'visible') looks.value++
    }, EVERY)
    return () => clearInterval(timer)
  }, [])
  const now = loaded.data
  const lost = loaded.error !== undefined
  return (
    <div class="page">
      {loaded.error !== undefined && !loaded.loading && <Failure error={loaded.error} retry={loaded.retry} />}
      {!now && loaded.loading && <p class="empty muted">Asking the server…</p>}
      {now && (
        <>
          <h1 class="ready">
            <Icon name={lost || now.server.not_ready ? 'alert' : 'check'} />{' '}
            {lost
              ? `Unreachable, last seen at ${clock(now.at)}`
              : now.server.not_ready
                ? 'Not ready'
                : 'Ready'}{' '}
            <span class="muted">
              Vivace {now.server.vivace_version}, compatible with Tempo {now.server.version}, revision{' '}
              {now.server.revision.slice(0, 9)}
            </span>
          </h1>
          {lost && <p class="notice">The numbers below are from {ago(now.at)}.</p>}
          {!lost && now.server.not_ready && <p class="notice">{now.server.not_ready}</p>}
          <div class="cards two">
            <Receivers now={now} before={before.value} />
            <Numbers server={now.server} />
          </div>
          {!lost && <Queries prefix={now.server.http_api_prefix} refresh={now.at} />}
          <Settings prefix={now.server.http_api_prefix} />
        </>
      )}
    </div>
  )
}

/** The server itself, read only. */
export function OperationsView(): VNode {
  useEffect(() => {
    document.title = 'Status · Vivace'
  }, [])
  if (mayOperate()) return <Status />
  return (
    <section class="empty">
      <h1>Status needs the scope operator</h1>
      <p>
        The server's status covers all tenants. {identity.value?.name} has {identity.value?.scopes.join(', ')}
        , which is enough for the other views.
      </p>
    </section>
  )
}
