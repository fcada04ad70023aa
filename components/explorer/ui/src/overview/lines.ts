/** The lines of the overview's charts, each with its figure for the whole range. */
import { errorRatio, loadCounts, loadQuantiles, type Counted } from '../api/figures'
import { byClause, groupKey, instantQuery, rangeQuantiles, rangeQuery, sum, type Value } from '../api/metrics'
import { count } from '../format'
import type { Line } from '../parts/line-chart'
import { conditionText, metricsQuery, spansQuery } from '../query'
import { lengthOf } from '../range'
import { distinctColours } from '../service-colour'
import { serviceName } from '../service/link'
import { timeOf } from './activity'
import { busiest, failing, groupColours, groupConditions, groupName, SERVICE, SHOWN } from './groups'
import { filterBy } from './scope'
import type { Survey } from './survey'

/** Above this number of groups only the top ones are fetched over time: a customer id can have thousands. */
const MAX_GROUPS = 50

export interface Drawn {
  times: number[]
  lines: Line[]
  note?: string | undefined
}

type Group = Pick<Value, 'labels' | 'literals'>

/** The groups with the highest values of a metric, up to one more than can be fetched over time. */
async function rank(
  survey: Survey,
  condition: string,
  metric: string,
  by: string[],
  signal: AbortSignal,
): Promise<Value[]> {
  const query = metricsQuery(survey.requests, condition, `${metric}${byClause(by)} | topk(${MAX_GROUPS + 1})`)
  const groups = await instantQuery(query, survey.range, signal)
  return groups.filter(({ value }) => value > 0).sort((a, b) => b.value - a.value)
}

/** The first groups that a filter can select. */
const selectable = (groups: Value[], by: string[]): Value[] =>
  groups.filter((group) => groupConditions(group, by)).slice(0, SHOWN)

function narrowed(query: string, groups: Group[], by: string[]): string {
  const any = new Set(groups.map((group) => groupConditions(group, by)?.map(conditionText).join(' && ')))
  return any.size > 0 ? spansQuery(query, `((${[...any].join(') || (')}))`) : query
}

function linesOf<G extends Group>(
  groups: G[],
  by: string[],
  figures: (group: G) => Pick<Line, 'values' | 'overall'>,
): Line[] {
  const byService = by.join() === SERVICE
  const names = groups.map(({ labels }) => (byService ? groupKey(labels, by) : groupName(labels, by)))
  const colours = byService ? distinctColours(names) : groupColours(names, by)
  return groups.map((group, i) => {
    const conditions = groupConditions(group, by)
    const name = names[i] ?? ''
    return {
      name: byService ? serviceName(name) : name,
      colour: `service-${colours[i]}`,
      ...figures(group),
      ...(conditions && { onPick: () => filterBy(...conditions) }),
    }
  })
}

/** Requests and errors per second, by service unless other groups are `chosen`, and their ratio, of all or of those. */
export async function loadRates(
  survey: Survey,
  chosen: string[],
  signal: AbortSignal,
): Promise<Record<'requests' | 'errors' | 'ratio', Drawn>> {
  const { range, step, activity } = survey
  const by = chosen.length > 0 ? chosen : [SERVICE]
  const byService = by.join() === SERVICE
  const ranked = byService ? [] : await rank(survey, '', 'rate()', by, signal)
  const isCut = ranked.length > MAX_GROUPS
  const failed = isCut ? await rank(survey, 'status = error', 'rate()', by, signal) : []
  const top = isCut ? [...selectable(ranked, by), ...selectable(failed, by)] : []
  const query = narrowed(survey.requests, top, by)
  const [{ times, series }, counted] = await Promise.all([
    rangeQuery(metricsQuery(query, '', `rate()${byClause([...by, 'status'])}`), range, signal, { step }),
    byService ? survey.services : loadCounts(query, by, range, signal),
  ])
  // Most spans lack any given attribute, and their line would flatten all others.
  const set = counted.filter(({ labels }) => by.some((attribute) => (labels[attribute] ?? 'nil') !== 'nil'))
  const groups = byService || set.length === 0 ? counted : set

  const valuesOf = (some: Counted[], what: 'count' | 'errors'): number[] => {
    const keys = new Set(some.map(({ key }) => key))
    const own = series.filter(
      ({ labels }) => keys.has(groupKey(labels, by)) && (what === 'count' || labels['status'] === 'error'),
    )
    return times.map((_, i) => sum(own.map(({ values }) => values[i] ?? 0)))
  }
  const rateOf = (some: Counted[], what: 'count' | 'errors') => ({
    values: valuesOf(some, what),
    overall: sum(
      some.map((one) => one[what] / lengthOf(byService ? timeOf(activity, one.key) : activity.time)),
    ),
  })
  const ratioOf = (some: Counted[]) => {
    const errors = valuesOf(some, 'errors')
    return {
      values: valuesOf(some, 'count').map((all, i) => (all > 0 ? (errors[i] ?? 0) / all : null)),
      overall: errorRatio({
        count: sum(some.map((one) => one.count)),
        errors: sum(some.map((one) => one.errors)),
      }),
    }
  }
  const cut = (shown: Counted[]): string | undefined =>
    isCut ? `Top ${shown.length} of more than ${MAX_GROUPS} groups` : undefined
  const stacked = (shown: Counted[], what: 'count' | 'errors'): Drawn => {
    const rest = isCut ? [] : groups.filter((group) => group[what] > 0 && !shown.includes(group))
    const lines = linesOf(shown, by, (group) => rateOf([group], what))
    if (rest.length > 0)
      lines.push({ name: count(rest.length, 'other'), colour: 'others', ...rateOf(rest, what) })
    return { times, lines, note: cut(shown) }
  }

  const requests = stacked(busiest(groups), 'count')
  if (groups.length < counted.length)
    requests.note ??= `${survey.all ? 'Spans' : 'Requests'} without ${by.join(', ')} are not shown`
  if (set.length === 0 && !byService && !survey.all)
    requests.note = `No request has ${by.join(', ')}. Other spans may: try rates and durations of all spans`
  const compared = [...new Set([...failing(groups), ...busiest(groups)])].slice(0, SHOWN)
  const ratios =
    chosen.length > 0
      ? linesOf(compared, by, (group) => ratioOf([group]))
      : [{ name: 'failed', colour: 'error', ...ratioOf(groups) }]
  return {
    requests,
    errors: stacked(failing(groups), 'errors'),
    ratio: { times, lines: ratios, note: cut(compared) },
  }
}

const QUANTILES = [0.5, 0.95, 0.99]

/** Three quantiles of all requests, or the p95 of the slowest groups. */
export async function loadDurations(survey: Survey, by: string[], signal: AbortSignal): Promise<Drawn> {
  const { requests, range, step } = survey
  if (by.length === 0) {
    const [{ times, series }, overall] = await Promise.all([
      rangeQuantiles(requests, QUANTILES, by, range, step, signal),
      loadQuantiles(requests, QUANTILES, by, range, signal),
    ])
    const lines = QUANTILES.flatMap((p, i) => {
      const values = series.find(({ labels }) => Number(labels['p']) === p)?.values
      return values ? [{ name: `p${p * 100}`, colour: `quantile-${i}`, values, overall: overall('', p) }] : []
    })
    return { times, lines }
  }
  const ranked = await rank(survey, '', 'quantile_over_time(duration, 0.95)', by, signal)
  const isCut = ranked.length > MAX_GROUPS
  const shown = isCut ? selectable(ranked, by) : ranked.slice(0, SHOWN)
  const query = isCut ? narrowed(requests, shown, by) : requests
  const { times, series } = await rangeQuantiles(query, [0.95], by, range, step, signal)
  const lines = linesOf(shown, by, ({ labels, value }) => ({
    values:
      series.find((one) => groupKey(one.labels, by) === groupKey(labels, by))?.values ??
      times.map(() => null),
    overall: value,
  }))
  const note = `The ${shown.length} slowest of ${isCut ? `more than ${MAX_GROUPS}` : ranked.length} groups`
  return { times, lines, note: ranked.length > shown.length ? note : undefined }
}
