import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useEffect, useMemo } from 'preact/hooks'
import { tenant } from '../api/client'
import { ago, count, duration, number, timestamp } from '../format'
import { CopyButton, Failure, IconButton, serviceClass } from '../parts/common'
import { Icon } from '../parts/icon'
import { change, link, route } from '../route'
import { Comparison } from './compare'
import { Grid } from './grid'
import { Minimap } from './minimap'
import { FLAG, has, type TraceData } from './model'
import { Side } from './side'
import { TraceState } from './state'
import { OperationTable } from './table'
import { Toolbar, type Panel } from './toolbar'

function download(blob: Blob, name: string): void {
  const anchor = document.createElement('a')
  anchor.href = URL.createObjectURL(blob)
  anchor.download = name
  anchor.click()
  setTimeout(() => URL.revokeObjectURL(anchor.href), 10_000)
}

/** The operations that the trace waited for longest. */
function Waited({ trace, state }: { trace: TraceData; state: TraceState }): VNode {
  const top = trace.operations.filter((operation) => operation.critical > trace.duration * 0.05).slice(0, 3)
  return (
    <p class="waited">
      <span class="muted">Waited for</span>
      {top.map((operation) => (
        <button
          type="button"
          class={`chip ${serviceClass(operation.service)}`}
          key={operation.example}
          title={`${operation.service}: ${duration(operation.critical)} on the critical path`}
          onClick={() => state.go(operation.example)}
        >
          <span class="dot" />
          {operation.name || 'unnamed'} {operation.count > 1 && `×${operation.count} `}
          <b>{number((operation.critical / Math.max(trace.duration, 1)) * 100)} %</b>
        </button>
      ))}
    </p>
  )
}

function Head({ trace, state }: { trace: TraceData; state: TraceState }): VNode {
  const { errors } = trace
  const rootless = has(trace, 0, FLAG.orphan)
  const service = trace.services[trace.service[0] ?? 0] ?? ''
  const save = async () =>
    download((await state.client.ask({ type: 'json' }, 'json')).blob, `trace-${trace.id}.json`)
  return (
    <header class={`trace-head ${serviceClass(service)}`}>
      <h1>
        <span class="dot" /> {trace.strings[trace.name[0] ?? 0] || 'unnamed'}{' '}
        <span class="muted">{service}</span>
      </h1>
      <p class="numbers">
        <b>{duration(trace.duration)}</b>
        <span title={timestamp(trace.startMs)}>
          {timestamp(trace.startMs)} ({ago(trace.startMs)})
        </span>
        <span>{count(trace.count, 'span')}</span>
        <span>{count(trace.services.length, 'service')}</span>
        {errors > 0 && (
          <span class="error-text">
            <Icon name="alert" /> {count(errors, 'error')}
          </span>
        )}
        {trace.roots > 1 && <span>{trace.roots} roots</span>}
        {rootless && <span>root missing</span>}
        <span class="buttons">
          <IconButton
            icon="refresh"
            label="Load again, with spans that came since"
            onClick={() => void state.load(trace.id)}
          />
          <CopyButton text={() => trace.id} label="Copy trace id" />
          <CopyButton text={() => location.href} label="Copy link" withText="Copy link" />
          <button type="button" onClick={save}>
            <Icon name="download" /> JSON
          </button>
        </span>
      </p>
      <Waited trace={trace} state={state} />
      {trace.message && <p class="notice">The server says: {trace.message}</p>}
      {route.value.params['part'] && (
        <p class="notice">
          This trace is very large. Only failed spans, those above 50 ms and their parents are shown.{' '}
          <button type="button" class="link" onClick={() => change({ part: undefined })}>
            Load all spans
          </button>
        </p>
      )}
    </header>
  )
}

/** A form for a trace's id, and for a file that somebody has sent. */
function Missing({ id, state }: { id: string; state: TraceState }): VNode {
  return (
    <section class="empty">
      <h1>{id ? 'No such trace' : 'Open a trace'}</h1>
      {id && (
        <p>
          The server has no span of trace <code>{id}</code>
          {tenant.value && (
            <>
              {' '}
              for tenant <code>{tenant.value}</code>
            </>
          )}
          . All of its data was asked, not only a range of time. A trace that is older than the retention is
          gone; one that was just sent may need a second.
        </p>
      )}
      <p class="row-of-buttons">
        {id && (
          <button type="button" class="primary" onClick={() => void state.load(id)}>
            Ask again
          </button>
        )}
        <label class="button">
          <Icon name="open" /> Open a trace file
          <input
            type="file"
            class="hidden"
            accept=".json,application/json"
            onChange={(event) => {
              const file = event.currentTarget.files?.[0]
              if (file) void state.open(file)
            }}
          />
        </label>
        <a href={link('search')}>Search traces</a>
      </p>
    </section>
  )
}

export function TraceView(): VNode {
  const { id, params } = route.value
  const state = useMemo(() => new TraceState(), [])
  const panel = useSignal<Panel>(params['with'] ? 'comparison' : 'tree')
  useEffect(() => () => state.close(), [])
  useEffect(() => {
    if (id) void state.load(id)
    else state.loading.value = { state: 'missing' }
  }, [id, params['part'], tenant.value])
  const trace = state.trace.value
  const loading = state.loading.value
  useEffect(() => {
    document.title = trace ? `${trace.strings[trace.name[0] ?? 0] ?? 'Trace'} · Vivace` : 'Trace · Vivace'
  }, [trace])

  if (loading.state === 'failed') return <Failure error={loading.error} retry={() => void state.load(id)} />
  if (loading.state === 'missing') return <Missing id={id} state={state} />
  if (!trace) {
    return (
      <p class="empty muted" role="status">
        Loading trace {id}…
      </p>
    )
  }
  const openSpan = (span: number) => {
    panel.value = 'tree'
    state.go(span)
  }
  return (
    <div class={`trace ${loading.state === 'loading' ? 'stale' : ''}`}>
      <Head trace={trace} state={state} />
      <Minimap state={state} />
      <Toolbar state={state} panel={panel.value} onPanel={(next) => (panel.value = next)} />
      <div class="trace-body">
        {panel.value === 'operations' && <OperationTable state={state} onOpen={openSpan} />}
        {panel.value === 'comparison' && <Comparison trace={trace} onOpen={openSpan} />}
        {panel.value === 'tree' && <Grid state={state} />}
        <Side state={state} />
      </div>
    </div>
  )
}
