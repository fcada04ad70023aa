import type { Signal } from '@preact/signals'
import type { VNode } from 'preact'

export interface Column<T> {
  key: keyof T & string
  title: string
  hint?: string
}

/** A table's head that sorts. Texts start at A, numbers at the largest. */
export function SortHead<T>(props: {
  column: Column<T>
  sort: Signal<{ key: keyof T; down: boolean }>
  text?: boolean
}): VNode {
  const { column, sort, text = column.key === 'name' } = props
  const on = sort.value.key === column.key
  return (
    <th
      class={text ? '' : 'number'}
      title={column.hint}
      aria-sort={on ? (sort.value.down ? 'descending' : 'ascending') : 'none'}
    >
      <button
        type="button"
        class="sort"
        onClick={() => (sort.value = { key: column.key, down: on ? !sort.value.down : !text })}
      >
        {column.title}
        <span aria-hidden="true">{on ? (sort.value.down ? ' ↓' : ' ↑') : ''}</span>
      </button>
    </th>
  )
}

/** Shows four times as many of a table's rows, if some are hidden. */
export function ShowMore({ limit, rows }: { limit: Signal<number>; rows: number }): VNode | null {
  if (rows <= limit.value) return null
  const next = Math.min(rows, limit.value * 4)
  return (
    <button type="button" class="quiet" onClick={() => (limit.value *= 4)}>
      Show {next - limit.value} more{next < rows && ` of ${rows - limit.value}`}
    </button>
  )
}
