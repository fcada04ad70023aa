import type { VNode } from 'preact'

/** A long name that loses its middle where it does not fit: routes and methods differ at their end. */
export function Elided({ text }: { text: string }): VNode {
  // Not beside a space, which the layout would drop.
  const [, head = text, tail] = /^(.{7,}\S)(\S.{12,})$/su.exec(text) ?? []
  return (
    <span class="elided">
      <span>{head}</span>
      {tail && <span>{tail}</span>}
    </span>
  )
}
