// The order of changes, and their places on a chart.
import { lengthOf, type Range } from '../range'
import type { Change } from './api'

interface Mark {
  at: number
  label: string
}

/** Marks within this share of the chart's width have one label. */
const NEAR = 0.06

/** The same whichever is selected: minor ones last, those that still last first, then the newest. */
export const inOrder = (changes: Change[]): Change[] =>
  changes.toSorted(
    (a, b) =>
      Number(a.minor ?? false) - Number(b.minor ?? false) ||
      Number(a.endedAt !== undefined) - Number(b.endedAt !== undefined) ||
      b.changedAt - a.changedAt,
  )

/** The parts of a range that no gap covers. */
export const without = (range: Range, gaps: Range[]): Range[] =>
  gaps.reduce(
    (parts, gap) =>
      parts
        .flatMap(({ start, end }) => [
          { start, end: Math.min(end, gap.start) },
          { start: Math.max(start, gap.end), end },
        ])
        .filter((part) => lengthOf(part) > 0),
    [{ start: range.start, end: range.end }],
  )

/** Divides the time that a comparison has left out into that of listed changes, and the seconds of noise. */
export function leftOut(excluded: Range[], changes: Change[]): { changes: Range[]; noise: number } {
  const listed = changes.flatMap(({ changedAt, endedAt = Infinity, earlier = [] }, i) =>
    // The first is the change that is compared.
    i === 0 ? earlier : [{ start: changedAt, end: endedAt }, ...earlier],
  )
  const isListed = ({ start, end }: Range): boolean =>
    listed.some((one) => one.start < end && start < one.end)
  return {
    changes: excluded.filter(isListed),
    noise: excluded.reduce((total, one) => total + (isListed(one) ? 0 : lengthOf(one)), 0),
  }
}

/** The start of each change with its number in `all`; of the `shown` one also its earlier starts and its deploy. */
export function marksOf(all: Change[], shown: Change, chart: Range): Mark[] {
  const marks = [
    ...all.map(({ changedAt }, i) => ({ at: changedAt, label: String(i + 1) })),
    ...(shown.earlier ?? []).map(({ start }) => ({ at: start, label: String(all.indexOf(shown) + 1) })),
    ...(shown.deploy ? [{ at: shown.deploy.firstSeenAt, label: 'deploy' }] : []),
  ]
    .filter(({ at }) => at >= chart.start && at <= chart.end)
    .sort((a, b) => a.at - b.at)
  let labelled: Mark | undefined
  for (const mark of marks) {
    if (labelled && mark.at - labelled.at < NEAR * lengthOf(chart)) {
      labelled.label += `, ${mark.label}`
      mark.label = ''
    } else labelled = mark
  }
  return marks
}
