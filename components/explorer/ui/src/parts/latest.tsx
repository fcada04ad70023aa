import type { ComponentChildren, VNode } from 'preact'
import { clock } from '../format'
import type { Loaded } from './load'

/** The newest result, dimmed while the next one loads. If a refresh fails it stays, with its time. */
export function Latest<T>(props: {
  loaded: Loaded<T>
  children: (data: T) => ComponentChildren
}): VNode | null {
  const { data, error, loading, outdated } = props.loaded
  if (data === undefined || (error !== undefined && outdated === undefined)) return null
  return (
    <>
      {outdated !== undefined && <p class="notice">The results below are from {clock(outdated)}.</p>}
      <div class={`cards ${loading || outdated !== undefined ? 'stale' : ''}`}>{props.children(data)}</div>
    </>
  )
}
