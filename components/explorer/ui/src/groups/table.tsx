import { useSignal } from '@preact/signals'
import type { ComponentChildren, VNode } from 'preact'
import { csv, type Cell } from '../csv'
import { download } from '../download'
import { number, percent, seconds } from '../format'
import { about } from '../overview/scope'
import { Failure } from '../parts/common'
import { Icon } from '../parts/icon'
import type { Loaded } from '../parts/load'
import { ShowMore, SortHead } from '../parts/table'
import { MAX_GROUPS, type Figure, type Group, type Totals } from './totals'

export interface Row extends Group {
  name: string
}

const ROWS = 20

const whole = (value: number): string => `${about()}${Math.round(value).toLocaleString('en')}`

const quantile = (value: number, { isBound }: Row): string => `${isBound ? '≤ ' : ''}${seconds(value)}`

const FIGURES: Record<Figure, { title: string; field: string; format: (value: number, row: Row) => string }> =
  {
    count: { title: 'Count', field: 'count', format: whole },
    perRequest: { title: 'Per request', field: 'per_request', format: number },
    errors: {
      title: 'Errors',
      field: 'errors',
      format: (value, { count }) =>
        value > 0 && count ? `${whole(value)} (${percent(value / count)})` : whole(value),
    },
    p50: { title: 'p50', field: 'p50_seconds', format: quantile },
    p95: { title: 'p95', field: 'p95_seconds', format: quantile },
    p99: { title: 'p99', field: 'p99_seconds', format: quantile },
    total: { title: 'Total time', field: 'total_seconds', format: seconds },
  }

/** Groups with the figures that any of them has, to be sorted, searched and exported. */
export function GroupTable(props: {
  title: string
  note: string
  /** Of the first column. */
  heading: string
  /** What it means for the figures if there are too many groups. */
  cutNote?: string
  loaded: Loaded<Totals>
  rows: Row[]
  cell: (row: Row) => ComponentChildren
  /** What an export has before the figures. */
  fields: [name: string, value: (row: Row) => Cell][]
}): VNode {
  const { title, loaded, fields } = props
  const sort = useSignal<{ key: keyof Row; down: boolean }>({ key: 'total', down: true })
  const limit = useSignal(ROWS)
  const find = useSignal('')
  const { key, down } = sort.value
  const hasFailed = loaded.error !== undefined && !loaded.loading
  const figures = (Object.keys(FIGURES) as Figure[]).filter((figure) =>
    props.rows.some((row) => figure in row),
  )
  const order = (a: Row, b: Row): number =>
    key === 'name' ? a.name.localeCompare(b.name, 'en', { numeric: true }) : Number(a[key]) - Number(b[key])
  const rows = (hasFailed ? [] : props.rows)
    .filter(({ name }) => name.toLowerCase().includes(find.value.trim().toLowerCase()))
    .sort((a, b) => Number(key in b) - Number(key in a) || (down ? order(b, a) : order(a, b)))
  const save = (): void => {
    const head = [...fields.map(([name]) => name), ...figures.map((figure) => FIGURES[figure].field)]
    const body = rows.map((row) => [
      ...fields.map(([, value]) => value(row)),
      ...figures.map((figure) => row[figure] ?? ''),
    ])
    download(new Blob([csv([head, ...body])], { type: 'text/csv' }), `${title.toLowerCase()}.csv`)
  }
  return (
    <section class="card">
      <header class="card-head">
        <h2>
          {title} <span class="muted">{props.note}</span>
        </h2>
        <input
          type="search"
          aria-label={`Find ${title.toLowerCase()}`}
          placeholder={`Find among ${props.rows.length}`}
          value={find.value}
          onInput={(event) => (find.value = event.currentTarget.value)}
        />
        <button
          type="button"
          title={`Download these ${rows.length} rows`}
          disabled={rows.length === 0 || loaded.loading}
          onClick={save}
        >
          <Icon name="download" /> CSV
        </button>
      </header>
      {hasFailed && <Failure error={loaded.error} retry={loaded.retry} />}
      {!hasFailed && rows.length === 0 && (
        <p class="muted card-empty">{loaded.loading ? 'Loading…' : 'None found'}</p>
      )}
      {rows.length > 0 && (
        <div class={`scroll ${loaded.loading ? 'stale' : ''}`} tabIndex={0} role="region" aria-label={title}>
          <table class="groups">
            <thead>
              <tr>
                <SortHead<Row> column={{ key: 'name', title: props.heading }} sort={sort} />
                {figures.map((figure) => (
                  <SortHead<Row>
                    key={figure}
                    column={{ key: figure, title: FIGURES[figure].title }}
                    sort={sort}
                  />
                ))}
              </tr>
            </thead>
            <tbody>
              {rows.slice(0, limit.value).map((row) => (
                <tr key={row.key}>
                  <td>{props.cell(row)}</td>
                  {figures.map((figure) => (
                    <td
                      key={figure}
                      class={`number ${figure === 'errors' && row.errors ? 'error-text' : ''}`}
                    >
                      {row[figure] === undefined ? '–' : FIGURES[figure].format(row[figure], row)}
                    </td>
                  ))}
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
      <ShowMore limit={limit} rows={rows.length} />
      {loaded.data?.isCut && (
        <p class="muted small">
          There are too many to list all.{' '}
          {props.cutNote ??
            `Each column has its ${number(MAX_GROUPS)} highest values, and – for a lower one.`}
        </p>
      )}
    </section>
  )
}
