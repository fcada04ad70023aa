import { useSignal } from '@preact/signals'
import { useEffect, useRef } from 'preact/hooks'
import { tenant } from '../api/client'
import { route } from '../route'

export interface Loaded<T> {
  data: T | undefined
  error: unknown
  loading: boolean
  /** After a failure: when `data` was loaded, if that was for the same tenant, filter and range. */
  outdated?: number | undefined
  retry: () => void
}

function selection(): string {
  const { id, params } = route.peek()
  return JSON.stringify([tenant.peek(), id, params['q'], params['from'], params['to']])
}

/**
 * Loads when the key changes. The old answer stays while the new one is on its way; leaving ends the request. With `known`
 * the first key is answered already.
 */
export function useLoad<T>(
  key: string | null,
  load: (signal: AbortSignal) => Promise<T>,
  known?: T,
): Loaded<T> {
  const state = useSignal<Omit<Loaded<T>, 'retry'>>({
    data: known,
    error: undefined,
    loading: key !== null && known === undefined,
  })
  const tries = useSignal(0)
  const answered = useRef(known !== undefined)
  const wanted = JSON.stringify([key, tries.value, tenant.value])
  const started = useRef(wanted)
  const last = useRef({ selection: '', at: 0 })
  useEffect(() => {
    started.current = wanted
    if (key === null || answered.current) {
      answered.current = false
      return
    }
    const abort = new AbortController()
    state.value = { ...state.peek(), loading: true }
    const asked = selection()
    load(abort.signal).then(
      (data) => {
        if (abort.signal.aborted) return
        last.current = { selection: asked, at: Date.now() }
        state.value = { data, error: undefined, loading: false }
      },
      (error: unknown) => {
        const outdated = last.current.selection === asked ? last.current.at : undefined
        if (!abort.signal.aborted) state.value = { data: state.peek().data, error, loading: false, outdated }
      },
    )
    return () => abort.abort()
  }, [wanted])
  // The effect runs only after the page is painted. Until then the old answer must not pass for the new one.
  const loading = state.value.loading || (key !== null && started.current !== wanted)
  return { ...state.value, loading, retry: () => tries.value++ }
}
