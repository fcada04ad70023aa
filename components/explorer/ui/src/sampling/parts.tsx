import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import { explain } from '../api/http'
import { hasScope } from '../auth/identity'
import { Toggle } from '../parts/common'
import { link } from '../route'
import type { Unit } from './api'
import './sampling.css'

export const READ = 'adaptive-traces:read'
export const ADMIN = 'adaptive-traces:admin'
export const mayView = (): boolean => hasScope(READ)
export const mayEdit = (): boolean => hasScope(ADMIN)

/** Reloads some time after the last answer, while the tab is visible. A slow request is never cut off by the next. */
export function useReload(loaded: { loading: boolean; retry: () => void }, every: number | null): void {
  useEffect(() => {
    if (loaded.loading || every === null) return
    const timer = setInterval(() => document.visibilityState === 'visible' && loaded.retry(), every)
    return () => clearInterval(timer)
  }, [loaded.loading, every])
}

/** Runs one write at a time, and shows its failure. Writes are never repeated unasked. */
export function useAction(): {
  busy: boolean
  failure: VNode | null
  run: (work: () => Promise<void>) => void
} {
  const state = useSignal<{ busy: boolean; error?: unknown }>({ busy: false })
  const { busy, error } = state.value
  return {
    busy,
    failure:
      error === undefined ? null : (
        <p class="failure" role="alert">
          {explain(error)}
        </p>
      ),
    run(work) {
      if (state.peek().busy) return
      state.value = { busy: true }
      work().then(
        () => (state.value = { busy: false }),
        (failed: unknown) => (state.value = { busy: false, error: failed }),
      )
    },
  }
}

export const UNITS: Record<Unit, string> = { traces: 'Traces', spans: 'Spans', bytes: 'Bytes' }

export function UnitPicker(props: { label: string; unit: Unit; onChange: (unit: Unit) => void }): VNode {
  return (
    <div class="segments" role="group" aria-label={props.label}>
      {(Object.keys(UNITS) as Unit[]).map((unit) => (
        <Toggle key={unit} on={unit === props.unit} onChange={() => props.onChange(unit)}>
          {UNITS[unit]}
        </Toggle>
      ))}
    </div>
  )
}

export function Missing({ missing }: { missing: string[] }): VNode | null {
  if (missing.length === 0) return null
  return (
    <p class="notice" role="status">
      <b>Partial results:</b> {missing.join('; ')}
    </p>
  )
}

export function TraceLinks({ ids }: { ids: string[] }): VNode {
  return (
    <span class="trace-links">
      {ids.map((short) => {
        const id = short.padStart(32, '0')
        return (
          <a key={id} class="code" href={link('trace', {}, id)} title={`Trace ${id}`}>
            …{id.slice(-8)}
          </a>
        )
      })}
    </span>
  )
}
