/** Counts are fractional when spans have sampling weights. */
export interface Stats {
  count: number
  errors: number
  /** The errors that are an HTTP status of 4xx. */
  rejected: number
  /** Seconds, as the server has computed them. */
  p95: number
  /** `p95` is the highest of several groups. That of all their spans together cannot be higher. */
  isBound: boolean
}

export const emptyStats = (): Stats => ({ count: 0, errors: 0, rejected: 0, p95: 0, isBound: false })

export function addStats(total: Stats, more: Stats): void {
  total.isBound ||= more.isBound || (total.count > 0 && total.p95 !== more.p95)
  total.count += more.count
  total.errors += more.errors
  total.rejected += more.rejected
  total.p95 = Math.max(total.p95, more.p95)
}

/** The figures of a part of the spans, whose errors are taken to be rejections as often as all are. */
export const withErrors = (stats: Stats, errors: number): Stats => ({
  ...stats,
  errors,
  rejected: stats.errors > 0 ? (stats.rejected * errors) / stats.errors : 0,
})

/** The ratio of errors other than rejections from which a node or an edge is red. */
const FAILING = 0.01

export const hasFaults = ({ errors, rejected }: Stats): boolean => errors - rejected > 1e-6

export const isFailing = ({ count, errors, rejected }: Stats): boolean =>
  count > 0 && errors - rejected >= FAILING * count
