import type { Value } from '../api/metrics'
import { SERVICE } from './groups'

export interface Difference {
  /** As in a query: `span.http.route`, `name`. */
  attribute: string
  value: string
  /** The value as it stands in a query. */
  literal: string
  /** Shares of the spans that have the attribute; null where the value is not among the most frequent. */
  selected: number | null
  others: number | null
  count: number
  /** On how many of the other spans it is. */
  baseline: number
  /** Values that are on just as many spans of both sides: most often the same fact in other words. */
  same: Difference[]
}

export interface Differences {
  selected: number
  others: number
  list: Difference[]
}

interface Counted {
  attribute: string
  value: string
  literal: string
  selection?: number
  baseline?: number
}

/** Values of fewer selected spans than this share may be chance. */
const NOTABLE = 0.05
const NEVER = new Set(['span:childCount'])

/**
 * Reads the answer to `compare`: which values the selected spans have more often than the others, then which they have less
 * often. With sampling weights, `stored` is the number of selected spans that the counts rest on.
 */
export function differences(series: Value[], stored?: number): Differences {
  const totals = new Map<string, number>()
  const counts = new Map<string, Counted>()
  for (const { labels, literals, value } of series) {
    const side = labels['__meta_type'] ?? ''
    const attribute = Object.keys(labels).find((key) => key !== '__meta_type')
    if (attribute === undefined || NEVER.has(attribute)) continue
    if (side.endsWith('_total')) {
      totals.set(`${side} ${attribute}`, value)
      continue
    }
    const key = `${attribute} ${labels[attribute]}`
    const entry: Counted = counts.get(key) ?? {
      attribute,
      value: labels[attribute] ?? '',
      literal: literals[attribute] ?? '',
    }
    if (side === 'selection') entry.selection = value
    else if (side === 'baseline') entry.baseline = value
    counts.set(key, entry)
  }
  const all = (side: string) =>
    Math.max(0, ...[...totals].filter(([key]) => key.startsWith(`${side} `)).map(([, n]) => n))
  const [selected, others] = [all('selection_total'), all('baseline_total')]
  const share = (count: number | undefined, total: number | undefined) =>
    count === undefined ? null : total ? count / total : 0
  // What a single span has may be chance, whatever its weight.
  const least = Math.max(stored ? (1.5 * selected) / stored : 2, selected * NOTABLE)
  const values = [...counts.values()].map(({ attribute, value, literal, selection, baseline }) => ({
    attribute,
    value,
    literal,
    selected: share(selection, totals.get(`selection_total ${attribute}`)),
    others: share(baseline, totals.get(`baseline_total ${attribute}`)),
    count: selection ?? 0,
    baseline: baseline ?? 0,
    same: [] as Difference[],
  }))
  const services = values.filter(({ attribute }) => attribute === SERVICE)
  const list = values
    .map((item) => asItsService(item, services))
    .filter(({ count, value }) => value !== 'nil' && count >= least)
    .filter((item) => difference(item) >= NOTABLE)
    .sort((a, b) => Number(isMore(b)) - Number(isMore(a)) || weight(b) - weight(a) || b.count - a.count)
  let told: Difference[] = []
  const frequent = new Set(list.filter(isMore).map(({ attribute }) => attribute))
  for (const item of list) {
    // What is less frequent here follows from what is more frequent.
    if (!isMore(item) && frequent.has(item.attribute)) continue
    // A value may join two rows: the name of a span is as frequent as its route, and is also the name of the root.
    const [twin, ...joined] = told.filter((row) =>
      [row, ...row.same].some((other) => saysTheSame(item, other)),
    )
    if (twin) twin.same.push(...joined.flatMap((row) => [row, ...row.same]), item)
    told = twin ? told.filter((row) => !joined.includes(row)) : [...told, item]
  }
  return { selected, others, list: told.map(withBestName) }
}

/**
 * A value of the resource that is on all spans of one service and no others, as its only instance is, tells no more than that
 * service. Its own shares would leave out the services that lack the attribute.
 */
function asItsService(item: Difference, services: Difference[]): Difference {
  const service =
    item.attribute.startsWith('resource.') &&
    item.attribute !== SERVICE &&
    services.find(({ count, baseline }) => isNear(count, item.count) && isNear(baseline, item.baseline))
  return service ? { ...item, selected: service.selected, others: service.others } : item
}

/** Of values that say the same, a route, a name or a service says it best. */
function withBestName(row: Difference): Difference {
  const all = [row, ...row.same]
  const best =
    ['span.http.route', 'name', SERVICE].flatMap((key) =>
      all.filter(({ attribute }) => attribute === key),
    )[0] ?? row
  return { ...best, same: all.filter((item) => item !== best) }
}

export const isMore = ({ selected, others }: Difference): boolean => (selected ?? 0) > (others ?? 0)

const difference = ({ selected, others }: Difference): number => Math.abs((selected ?? 0) - (others ?? 0))

/** Grows with the difference of the shares, and with their ratio: 33 % against 2 % says more than 100 % against 65 %. */
const weight = (item: Difference): number =>
  difference(item) * Math.abs(Math.log(((item.selected ?? 0) + 0.01) / ((item.others ?? 0) + 0.01)))

const ROOTS: Record<string, string> = { rootName: 'name', rootServiceName: 'resource.service.name' }
/** Traces at the ends of the range have only some of their spans in it. */
const isNear = (a: number, b: number): boolean => Math.abs(a - b) <= 0.02 * Math.max(a, b)

function saysTheSame(a: Difference, b: Difference): boolean {
  if (isMore(a) !== isMore(b)) return false
  if (a.value === b.value && (ROOTS[a.attribute] === b.attribute || ROOTS[b.attribute] === a.attribute))
    return true
  return isNear(a.count, b.count) && isNear(a.baseline, b.baseline)
}
