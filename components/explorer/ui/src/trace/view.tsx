import type { VNode } from 'preact'
import { useEffect, useMemo } from 'preact/hooks'
import { Failure } from '../parts/common'
import { lazyView } from '../parts/lazy'
import { route } from '../route'
import { TraceList } from './files/view'
import { Grid } from './grid'
import { folded, Head } from './head'
import { Minimap } from './minimap'
import { NotFound, OpenTrace, Waiting } from './missing'
import type { TraceData } from './model'
import { Split } from './split'
import { sourceOf, TraceState } from './state'
import { Toolbar } from './toolbar'

const Comparison = lazyView(async () => (await import('./compare')).Comparison)
const OperationTable = lazyView(async () => (await import('./table')).OperationTable)
const FlameGraph = lazyView(async () => (await import('./flame/view')).FlameGraph)
const Conversation = lazyView(async () => (await import('./conversation/view')).Conversation)
const Lists = lazyView(async () => (await import('./outline/lists')).Lists, 'waited')
const Side = lazyView(async () => (await import('./panel/side')).Side)

/** Follows links within the trace, and opens files that are dropped on the page. Returns what ends this. */
function listen(state: TraceState): () => void {
  const abort = new AbortController()
  const { signal } = abort
  const drop = (event: DragEvent): void => {
    if (!event.dataTransfer?.types.includes('Files')) return
    event.preventDefault()
    const file = event.dataTransfer.files[0]
    if (file && event.type === 'drop') void state.open(file)
  }
  addEventListener('hashchange', () => state.restore(), { signal })
  addEventListener('dragover', drop, { signal })
  addEventListener('drop', drop, { signal })
  return () => {
    abort.abort()
    state.close()
  }
}

function Spans({ state, trace }: { state: TraceState; trace: TraceData }): VNode {
  const openSpan = (span: number): void => {
    state.panel.value = 'waterfall'
    state.go(span)
  }
  switch (state.panel.value) {
    case 'waterfall':
      return <Grid state={state} />
    case 'flame':
      return <FlameGraph key={trace} state={state} trace={trace} />
    case 'operations':
      return <OperationTable state={state} onOpen={openSpan} />
    case 'conversation':
      return <Conversation key={state.outline.value ?? trace} state={state} trace={trace} />
    case 'comparison':
      // While the next trace loads, the comparison of this one must not write into the new address.
      if (state.source !== sourceOf(route.value)) return <div />
      return <Comparison state={state} trace={trace} onOpen={openSpan} />
  }
}

export function TraceView(): VNode {
  const { id, params } = route.value
  const source = sourceOf(route.value)
  const state = useMemo(() => new TraceState(), [])
  useEffect(() => listen(state), [])
  useEffect(() => void state.load(), [source])
  const trace = state.trace.value
  const loading = state.loading.value
  const file = state.file.value
  const outline = state.outline.value
  const name = outline?.summary.rootSpanName ?? trace?.strings[trace.name[0] ?? 0]
  useEffect(() => {
    document.title = `${name || 'Trace'} · Vivace`
  }, [name])

  if (loading.state === 'failed' && id && !loading.ofFile)
    return <Failure error={loading.error} retry={() => void state.load()} />
  if (loading.state === 'failed') return <OpenTrace state={state} />
  if (loading.state === 'missing' && loading.source === source) {
    if (id) return <NotFound key={id} state={state} />
    return file && file.name === params['file'] ? (
      <TraceList file={file} state={state} />
    ) : (
      <OpenTrace state={state} />
    )
  }
  if (!trace) return <Waiting text={`Loading trace ${id}…`} />
  return (
    <div class={`trace ${loading.state === 'loading' ? 'stale' : ''} ${folded.value ? 'folded' : ''}`}>
      <Head trace={trace} state={state} />
      {outline ? (
        <Lists key={outline} state={state} outline={outline} />
      ) : (
        !folded.value && <Minimap state={state} />
      )}
      <Toolbar state={state} />
      <Split spans={<Spans state={state} trace={trace} />} details={<Side state={state} />} />
    </div>
  )
}
