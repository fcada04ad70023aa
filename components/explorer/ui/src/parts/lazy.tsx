import { signal } from '@preact/signals'
import type { VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import { Failure } from './common'

/** A view, or a part of one, whose code is fetched when it is first shown. `waiting` is the class of what stands there until then. */
export function lazyView<P extends object>(
  load: () => Promise<(props: P) => VNode>,
  waiting = 'empty',
): (props: P) => VNode {
  const loaded = signal<((props: P) => VNode) | 'failed' | null>(null)
  return function LazyView(props: P): VNode {
    useEffect(() => {
      load().then(
        (view) => (loaded.value = view),
        () => (loaded.value = 'failed'),
      )
    }, [])
    const View = loaded.value
    if (View === null) return <p class={`${waiting} muted`}>Loading…</p>
    if (View !== 'failed') return <View {...props} />
    // Browsers remember a failed import, and after an upgrade the file has another name: only a reload helps.
    return (
      <div>
        <Failure error="This view could not be loaded from the server." retry={() => location.reload()} />
      </div>
    )
  }
}
