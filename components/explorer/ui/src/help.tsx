import type { VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { IconButton } from './parts/common'

const KEYS: [where: string, keys: [string, string][]][] = [
  [
    'Everywhere',
    [
      ['/', 'search box'],
      ['?', 'this help'],
      ['Esc', 'close'],
    ],
  ],
  [
    'In search results',
    [
      ['j k', 'next and previous trace; Esc leaves the query box first'],
      ['Home End', 'first and last trace'],
      ['Enter', 'open the trace'],
      ['x', 'select it for a comparison'],
    ],
  ],
  [
    'In the waterfall',
    [
      ['↑ ↓', 'previous and next row'],
      ['← →', 'collapse and expand'],
      ['Home End', 'first and last row'],
      ['Enter Esc', 'to the span details and back'],
      ['n p', 'next and previous match'],
      ['e', 'next error'],
      ['+ − 0', 'zoom in, out, all'],
    ],
  ],
  [
    'In the flame graph',
    [
      ['↑ ↓ ← →', 'parent, child and siblings'],
      ['+ − 0', 'zoom in, out, all'],
    ],
  ],
]

export function Help({ onClose }: { onClose: () => void }): VNode {
  const dialog = useRef<HTMLDialogElement>(null)
  useEffect(() => dialog.current?.showModal(), [])
  return (
    <dialog ref={dialog} class="help" aria-label="Keys and help" onClose={onClose}>
      <IconButton icon="close" label="Close" onClick={() => dialog.current?.close()} />
      {KEYS.map(([where, keys]) => (
        <section key={where}>
          <h2>{where}</h2>
          <dl>
            {keys.map(([key, what]) => (
              <div key={key}>
                <dt>
                  <kbd>{key}</kbd>
                </dt>
                <dd>{what}</dd>
              </div>
            ))}
          </dl>
        </section>
      ))}
      <p class="muted">
        The page asks the public API only: <code>/api/search</code>, <code>/api/v2/traces</code>,{' '}
        <code>/api/metrics</code>. What it shows can be repeated with curl or in Grafana.
      </p>
    </dialog>
  )
}
