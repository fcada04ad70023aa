/** The queries of the errors page, in their order. */
import type { Value } from '../api/metrics'
import type { Range } from '../range'
import { splitCalls } from './calls'
import { counter, countFailures, firstPage, PAGE, type Count, type Counted } from './count'
import { echoBounds, echoQuery, type EchoBounds } from './echoes'
import { groupErrors, type ErrorGroup } from './groups'
import { findHandled, type Exception } from './handled'
import { hasException, OPERATION, TYPE } from './labels'
import { findSources, splitSources } from './sources'

/** Each round finds one more of the exceptions that a span has handled in a row. */
const ROUNDS = 3

export interface ErrorGroups {
  groups: ErrorGroup[]
  handled: Exception[]
  /** The messages are too many: groups may be missing, or lack some spans. */
  incomplete: boolean
}

async function withoutHandled(
  countWithout: (handled: Exception[]) => Count,
): Promise<{ handled: Exception[]; first: Value[] }> {
  let handled: Exception[] = []
  for (let round = 0; ; round++) {
    const count = countWithout(handled)
    const first = await firstPage(count)
    const more = round < ROUNDS ? await findHandled(count, first, handled) : handled
    if (more.length === handled.length) return { handled, first }
    handled = more
  }
}

const isThrown = ({ labels }: Value): boolean => hasException(labels)
const isPlain = (one: Value): boolean => !isThrown(one)

/** `weighted` says that spans count by their sampling weights. */
export async function loadGroups(
  query: string,
  weighted: boolean,
  range: Range,
  signal: AbortSignal,
): Promise<ErrorGroups> {
  const { handled, first } = await withoutHandled((some) => counter(query, some, range, signal))
  const countAll = counter(query, handled, range, signal)
  const countEchoes = counter(echoQuery(query), handled, range, signal)
  const counted = await countFailures(countAll, first)
  const failures = counted.values
  const sources = await findSources(countAll, failures)
  const divide = async (count: Count, some: Value[]): Promise<Counted> => {
    const bySource = await splitSources(count, some, sources)
    const byCall = await splitCalls(count, bySource.values)
    return { ...byCall, incomplete: bySource.incomplete || byCall.incomplete }
  }
  const { values, incomplete } = await divide(countAll, failures)
  const result = (groups: ErrorGroup[]): ErrorGroups => ({
    groups,
    handled,
    incomplete: incomplete || counted.incomplete,
  })
  if (values.length === 0) return result([])
  const weight = weighted ? values.reduce((least, { value }) => Math.min(least, value), Infinity) : 1
  const group = (echoes: Value[]): ErrorGroup[] => groupErrors(values, echoes, weight)
  /** The groups, if the bounds leave no doubt about any. */
  const decided = ({ fewest, most }: EchoBounds, exact: Value[] = []): ErrorGroup[] | undefined => {
    const [low = [], high = []] = [fewest, most].map((bound) => group([...exact, ...bound]))
    const echoGroups = (groups: ErrorGroup[]): number => groups.filter(({ isEcho }) => isEcho).length
    return echoGroups(low) === echoGroups(high) ? low : undefined
  }
  if (failures !== first) {
    const by = [...OPERATION, TYPE]
    const [all, echoes] = await Promise.all([countAll([], by, PAGE), countEchoes([], by, PAGE)])
    const groups = echoes.length < PAGE && decided(echoBounds(values, all, echoes, by))
    if (groups) return result(groups)
  }
  const { values: echoes } = await countFailures(countEchoes, await firstPage(countEchoes))
  const bounds = echoBounds(
    values.filter(isPlain),
    failures.filter(isPlain),
    echoes.filter(isPlain),
    OPERATION,
  )
  return result(decided(bounds, echoes.filter(isThrown)) ?? group((await divide(countEchoes, echoes)).values))
}
