import { useSignal } from '@preact/signals'
import { useEffect, useRef } from 'preact/hooks'
import { tenant } from '../api/client'
import { route } from '../route'

export interface Loaded<T> {
  data: T | undefined
  error: unknown
  loading: boolean
  /** After a failure: when `data` was loaded, if it is the answer to the same address. */
  outdated?: number | undefined
  retry: () => void
}

const address = (): string => JSON.stringify([tenant.peek(), route.peek()])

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
  const last = useRef<{ address?: string; at?: number }>({})
  useEffect(() => {
    started.current = wanted
    if (key === null || answered.current) {
      answered.current = false
      return
    }
    const abort = new AbortController()
    state.value = { ...state.peek(), loading: true }
    load(abort.signal).then(
      (data) => {
        if (abort.signal.aborted) return
        last.current = { address: address(), at: Date.now() }
        state.value = { data, error: undefined, loading: false }
      },
      (error: unknown) => {
        const outdated = last.current.address === address() ? last.current.at : undefined
        if (!abort.signal.aborted) state.value = { data: state.peek().data, error, loading: false, outdated }
      },
    )
    return () => abort.abort()
  }, [wanted])
  // The effect runs only after the page is painted. Until then the old answer must not pass for the new one.
  const loading = state.value.loading || (key !== null && started.current !== wanted)
  // Parts of the address that need no load, such as a selection, may change while the answer stays.
  if (!loading && (state.value.error === undefined || state.value.outdated)) last.current.address = address()
  return { ...state.value, loading, retry: () => tries.value++ }
}
