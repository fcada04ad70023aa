/** The endpoints that make a database's statements. */
import { groupKey, type Labels, type Value } from '../api/metrics'
import { loadTop } from '../groups/totals'
import { groupCondition, SERVICE } from '../map/labels'
import { IS_ROOT } from '../overview/scope'
import { inMatchingTraces, isFilter, selectInTraces, splitQuery } from '../query'
import type { Range } from '../range'
import { firstRoutes } from '../semconv/endpoints'
import { isRouteless } from '../semconv/requests'
import type { Part } from './load'

const ROOT = ['rootServiceName', 'rootName']
const OPERATION = [SERVICE, 'name']
/** TraceQL cannot group spans by an ancestor, so each endpoint behind a proxy takes a query for each part. */
const MAX_QUERIES = 24
/** Traces at the ends of the range have only some of their spans in it. */
const NEGLIGIBLE = 0.02

/** An endpoint, with all its requests and their calls of one statement. */
export interface Endpoint {
  name: string
  calls: number
  requests: number
}

/** The requests that have one root operation and, behind a proxy, one route. */
export interface Requests {
  root: string
  name: string
  count: number
  /** By the condition of each statement. */
  calls: Map<string, number>
}

type Count = (query: string, by: string[]) => Promise<Value[]>

/** By root operation, then by statement. */
async function countCalls(
  count: Count,
  parts: Part[],
  narrowed: (spans: string) => string,
): Promise<Map<string, Requests['calls']>> {
  const counts = await Promise.all(parts.map(({ spans, by }) => count(narrowed(spans), [...ROOT, ...by])))
  const roots = new Map<string, Requests['calls']>()
  for (const [i, part] of parts.entries()) {
    for (const { labels, value } of counts[i] ?? []) {
      const [statement, root] = [part.statementOf(labels)?.condition, groupKey(labels, ROOT)]
      const calls = roots.get(root) ?? new Map<string, number>()
      if (statement) roots.set(root, calls.set(statement, (calls.get(statement) ?? 0) + value))
    }
  }
  return roots
}

const nameOf = (labels: Labels): string => OPERATION.map((field) => labels[field]).join(' ')

/** The routes behind proxies that most often lead to `calls`. */
async function loadRoutes(count: Count, query: string, calls: string, parts: Part[]): Promise<Requests[]> {
  const routes = firstRoutes(IS_ROOT)
  const [calling, requests] = await Promise.all([
    count(selectInTraces(calls, routes), OPERATION),
    count(selectInTraces(query, routes), [...ROOT, ...OPERATION]),
  ])
  const most = calling.toSorted((a, b) => b.value - a.value).slice(0, Math.ceil(MAX_QUERIES / parts.length))
  const found = await Promise.all(
    most.map(async ({ labels, literals }) => {
      const route = firstRoutes(IS_ROOT, groupCondition(literals, OPERATION))
      const byRoot = await countCalls(count, parts, (spans) => {
        const own = isFilter(splitQuery(spans).spans) ? '{ kind = client }' : '{}'
        return `${route} && ${own} | ${spans}`
      })
      return requests
        .filter((one) => groupKey(one.labels, OPERATION) === groupKey(labels, OPERATION))
        .map((one): Requests => {
          const root = groupKey(one.labels, ROOT)
          return { root, name: nameOf(labels), count: one.value, calls: byRoot.get(root) ?? new Map() }
        })
    }),
  )
  return found.flat()
}

/** By statement, those with the most calls first. A root keeps what none of its `routes` has. */
export function byStatement(roots: Requests[], routes: Requests[]): Map<string, Endpoint[]> {
  const rests = roots.map((all): Requests => {
    const own = routes.filter(({ root }) => root === all.root)
    const rest = (figure: (one: Requests) => number): number => {
      const left = own.reduce((total, one) => total - figure(one), figure(all))
      return left > NEGLIGIBLE * figure(all) ? left : 0
    }
    const calls = [...all.calls.keys()].map((key): [string, number] => [
      key,
      rest((one) => one.calls.get(key) ?? 0),
    ])
    return { ...all, count: rest((one) => one.count), calls: new Map(calls) }
  })
  const endpoints = new Map<string, Endpoint[]>()
  for (const [name, own] of Map.groupBy([...rests, ...routes], (one) => one.name)) {
    const requests = own.reduce((total, one) => total + one.count, 0)
    for (const statement of new Set(own.flatMap((one) => [...one.calls.keys()]))) {
      const calls = own.reduce((total, one) => total + (one.calls.get(statement) ?? 0), 0)
      if (calls > 0 && requests > 0)
        endpoints.set(statement, [...(endpoints.get(statement) ?? []), { name, calls, requests }])
    }
  }
  for (const list of endpoints.values()) list.sort((a, b) => b.calls - a.calls)
  return endpoints
}

/** By the condition of each statement. `calls` selects the spans of all `parts`. */
export async function loadEndpoints(
  { query, calls, parts }: { query: string; calls: string; parts: Part[] },
  range: Range,
  signal: AbortSignal,
): Promise<Map<string, Endpoint[]>> {
  const count: Count = async (spans, by) =>
    (await loadTop(spans, 'count_over_time()', by, range, signal)).filter(({ value }) => value > 0)
  const [requests, byRoot] = await Promise.all([
    count(inMatchingTraces(query, IS_ROOT), OPERATION),
    countCalls(count, parts, (spans) => spans),
  ])
  const calling = requests.filter(({ labels }) => byRoot.has(groupKey(labels, OPERATION)))
  const roots = calling.map(({ labels, value }): Requests => {
    const root = groupKey(labels, OPERATION)
    return { root, name: nameOf(labels), count: value, calls: byRoot.get(root) ?? new Map() }
  })
  const hasProxy = calling.some(({ labels }) => isRouteless(labels['name'] ?? ''))
  return byStatement(roots, hasProxy ? await loadRoutes(count, query, calls, parts) : [])
}
