import type { ComponentChildren, VNode } from 'preact'
import { clock } from '../format'
import type { Loaded } from './load'

export const Outdated = ({ at }: { at: number | undefined }): VNode | null =>
  at === undefined ? null : <p class="notice">The results below are from {clock(at)}.</p>

/** The newest result, dimmed while the next one loads. If a refresh fails it stays, with its time. */
export function Latest<T>(props: {
  loaded: Loaded<T>
  children: (data: T) => ComponentChildren
}): VNode | null {
  const { data, error, loading, outdated } = props.loaded
  if (data === undefined || (error !== undefined && outdated === undefined)) return null
  return (
    <>
      <Outdated at={outdated} />
      <div class={`cards ${loading || outdated !== undefined ? 'stale' : ''}`}>{props.children(data)}</div>
    </>
  )
}
