import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { errorRatio, loadQuantiles, type Counted } from '../api/figures'
import { clock, count, number, percent, seconds } from '../format'
import { Failure } from '../parts/common'
import { useLoad } from '../parts/load'
import { ShowMore, SortHead, type Column } from '../parts/table'
import { lengthOf, type Range } from '../range'
import { beginsLate, endsEarly } from './activity'
import { lately, type Lately, type Recent } from './recent'
import { RecentFigure } from './recent-figure'
import { about } from './scope'
import type { Survey } from './survey'

interface Row {
  group: Counted
  time: Range
  name: string
  rate: number
  errors: number
  now: Lately
  p50: number
  p95: number
}

const ROWS = 8
const COLUMNS: Column<Row>[] = [
  { key: 'rate', title: 'Per second', hint: 'Over the time in which it sent spans' },
  { key: 'errors', title: 'Errors', hint: 'The share that failed' },
  { key: 'p50', title: 'p50', hint: 'The median duration' },
  { key: 'p95', title: 'p95', hint: 'The 95th percentile of the duration' },
]

const during = (own: Range, all: Range): string =>
  [
    beginsLate(own, all) && `since ${clock(own.start * 1000)}`,
    endsEarly(own, all) && `until ${clock(own.end * 1000)}`,
  ]
    .filter(Boolean)
    .join(', ')

/** Rate, errors and duration for each value of an attribute: services, or the versions of one. Failing ones come first. */
export function FigureTable(props: {
  title: string
  survey: Survey
  by: string
  groups: Counted[]
  recent?: Recent | undefined
  timeOf: (key: string) => Range
  name: (group: Counted) => VNode
}): VNode {
  const { survey, groups } = props
  const title = `${props.title}s`
  const sort = useSignal<{ key: keyof Row; down: boolean }>({ key: 'errors', down: true })
  const limit = useSignal(ROWS)
  const find = useSignal('')
  const loaded = useLoad(survey.key, (signal) =>
    loadQuantiles(survey.requests, [0.5, 0.95], [props.by], survey.range, signal),
  )
  const { key, down } = sort.value
  const rows = groups
    .filter((group) => group.key.toLowerCase().includes(find.value.trim().toLowerCase()))
    .map((group): Row => {
      const time = props.timeOf(group.key)
      const [p50 = 0, p95 = 0] = [0.5, 0.95].map((p) => loaded.data?.(group.key, p))
      const [rate, errors] = [group.count / lengthOf(time), errorRatio(group)]
      const now = lately(props.recent, group.key, rate, errors)
      return {
        group,
        time,
        name: group.key,
        rate,
        // What fails now comes first too.
        errors: Math.max(errors, now.errors ?? 0),
        now,
        p50,
        p95,
      }
    })
    .sort((a, b) => {
      const order = key === 'name' ? a.name.localeCompare(b.name) : Number(a[key]) - Number(b[key])
      return (down ? -order : order) || b.rate - a.rate
    })
  return (
    <section class="card">
      <header class="card-head">
        <h2>{title}</h2>
        {(groups.length > ROWS || find.value) && (
          <input
            type="search"
            aria-label={`Find ${/^[AEIOU]/.test(title) ? 'an' : 'a'} ${props.title.toLowerCase()}`}
            placeholder={`Find among ${groups.length}`}
            value={find.value}
            onInput={(event) => (find.value = event.currentTarget.value)}
          />
        )}
      </header>
      {loaded.error !== undefined && !loaded.loading && <Failure error={loaded.error} retry={loaded.retry} />}
      <div
        class={`scroll ${loaded.loading && loaded.data ? 'stale' : ''}`}
        tabIndex={0}
        role="region"
        aria-label={title}
      >
        <table class="figures">
          <thead>
            <tr>
              {[{ key: 'name', title: props.title } as const, ...COLUMNS].map((column) => (
                <SortHead key={column.key} column={column} sort={sort} />
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.slice(0, limit.value).map(({ group, time, rate, now, p50, p95 }) => (
              <tr key={group.key}>
                <td>
                  {props.name(group)} <span class="muted during">{during(time, survey.activity.time)}</span>
                </td>
                {group.count === 0 ? (
                  <td class="number muted" colSpan={COLUMNS.length}>
                    spans, but no requests
                  </td>
                ) : (
                  <>
                    <td
                      class="number"
                      title={count(Math.round(group.count), survey.all ? 'span' : 'request')}
                    >
                      {about()}
                      {number(rate)}
                      <RecentFigure lately={now} of="rate" />
                    </td>
                    <td class={`number ${group.errors > 0 ? 'error-text' : 'muted'}`}>
                      {percent(errorRatio(group))}
                      <RecentFigure lately={now} of="errors" />
                    </td>
                    <td class="number">{loaded.data && seconds(p50)}</td>
                    <td class="number">{loaded.data && seconds(p95)}</td>
                  </>
                )}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {rows.length === 0 && find.value && <p class="muted card-empty">No name contains this text</p>}
      <ShowMore limit={limit} rows={rows.length} />
    </section>
  )
}
