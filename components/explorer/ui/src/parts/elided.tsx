import type { VNode } from 'preact'

/** The package of an RPC's name, and the rest: `etcdserverpb.` and `KV/Put`. Other names have no package. */
export function splitPackage(name: string): [string, string] {
  const length = /^\/?(\w+\.)+(?=[A-Z]\w*\/\w+$)/.exec(name)?.[0].length ?? 0
  return [name.slice(0, length), name.slice(length)]
}

/** A long name that loses its middle where it does not fit: routes and methods differ at their end. */
export function Elided({ text }: { text: string }): VNode {
  // Not beside a space, which the layout would drop.
  const [, head = text, tail] =
    /^([\w.]{8,})(\/\w+)$/.exec(text) ?? /^(.{7,}\S)(\S.{12,})$/su.exec(text) ?? []
  return (
    <span class="elided">
      <span>{head}</span>
      {tail && <span>{tail}</span>}
    </span>
  )
}

/** A long name whose lines end before a slash, if they can. */
export const Wrapped = ({ text }: { text: string }): VNode => (
  <>{text.split(/(?<=[^\s/]{3})(?=\/)/u).map((part, i) => [i > 0 && <wbr />, part])}</>
)
