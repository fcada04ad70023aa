import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { bytes } from '../../format'
import { CopyButton, Failure } from '../../parts/common'
import { Icon } from '../../parts/icon'
import { link } from '../../route'
import { attribute, literal, type ValueType } from '../../traceql'
import type { Attribute } from '../model'
import { RANGE_BYTES, utf8Length } from '../outline/api'
import { truncation, type Limits } from './truncation'
import { formatted, Text, Truncated } from './value'

/** How values are shown. */
export interface Display {
  /** As they were sent, without formatting. */
  raw: boolean
  /** The sizes at which the server truncates. */
  limits: Limits[]
  /** Loads more of a value, in an outline. */
  extend: (item: Attribute) => Promise<void> | undefined
}

const TYPES: Partial<Record<Attribute['type'], ValueType>> = {
  string: 'string',
  int: 'int',
  double: 'float',
  bool: 'bool',
}

/** Stack traces, statements and long keys can't be read in half of the panel. */
const isWide = ({ key, value }: Attribute): boolean =>
  key.length > 22 || value.length > 48 || value.includes('\n')

/** A value is a link only if it is an address on the web. */
const plain = (text: string): VNode =>
  /^https?:\/\/\S+$/i.test(text) ? (
    <a href={text} target="_blank" rel="noopener noreferrer">
      {text}
    </a>
  ) : (
    <Text text={text} />
  )

/** Says that only the beginning of a value is there, and loads the next range. */
export function Rest({ item, display }: { item: Attribute; display: Display }): VNode | null {
  const failure = useSignal<unknown>(undefined)
  if (!item.rest) return null
  const loaded = utf8Length(item.value)
  const load = async (): Promise<void> => {
    try {
      await display.extend(item)
      failure.value = undefined
    } catch (error) {
      failure.value = error
    }
  }
  if (failure.value !== undefined) return <Failure error={failure.value} retry={load} />
  return (
    <p class="hint truncated">
      The first {bytes(loaded)} of {bytes(item.rest.size)} of <code>{item.key}</code>.{' '}
      <button type="button" class="link" onClick={load}>
        Load {item.rest.size - loaded > RANGE_BYTES ? `${bytes(RANGE_BYTES)} more` : 'the rest'}
      </button>
    </p>
  )
}

type Scope = 'span' | 'resource' | 'event' | undefined

function Row({ item, scope, display }: { item: Attribute; scope: Scope; display: Display }): VNode {
  const type = TYPES[item.type]
  const block = display.raw ? null : formatted(item.key, item.value)
  const limit = truncation(item, display.limits)
  return (
    <div class={block || limit || isWide(item) ? 'wide' : undefined}>
      <dt>{item.key}</dt>
      <dd>
        {limit && <Truncated limit={limit} />}
        <Rest item={item} display={display} />
        {block ?? (item.rest ? <Text text={item.value} /> : plain(item.value))}
      </dd>
      <dd class="actions">
        {scope && type && !item.rest && (
          <a
            class="icon-button"
            href={link('search', { q: `{ ${attribute(scope, item.key)} = ${literal(item.value, type)} }` })}
            title="Find traces with this value"
            aria-label={`Find traces with this ${item.key}`}
          >
            <Icon name="search" />
          </a>
        )}
        {!item.rest && <CopyButton text={() => item.value} label={`Copy ${item.key}`} />}
      </dd>
    </div>
  )
}

export function Attributes(props: {
  title?: string
  list: Attribute[]
  scope?: Scope
  display: Display
}): VNode | null {
  const { title, list, scope, display } = props
  if (list.length === 0) return null
  return (
    <section>
      {title && <h3>{title}</h3>}
      <dl class="attributes">
        {list.map((item, i) => (
          <Row key={i} item={item} scope={scope} display={display} />
        ))}
      </dl>
    </section>
  )
}
