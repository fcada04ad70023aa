/** What a database is called besides its address. The queries of its edges have no room for that. */
import type { Range } from '../range'
import { ofSpan } from '../semconv/conditions'
import { CALLEE, DATABASE_NAME } from '../semconv/table'
import { probeRange } from '../statements/load'
import { allOf, anyOf } from '../traceql'
import type { Graph } from './graph'
import { amongServices, isSet, SERVICE } from './labels'
import { isLocal } from './peers'
import { Reader } from './reader'

const NAMES = ofSpan([...DATABASE_NAME, ...CALLEE])
const MAX_DATABASES = 8

/** From the newest calls of the databases on a local host, or of `all`. */
export async function setAliases(
  graph: Graph,
  { query, signal }: Reader,
  time: Range,
  all: boolean,
): Promise<void> {
  const databases = [...graph.nodes.values()]
    .filter(({ kind, name }) => kind === 'database' && (all || isLocal(name)))
    .sort((a, b) => b.stats.count - a.stats.count)
  await Promise.all(
    databases.slice(0, MAX_DATABASES).map(async (node) => {
      const callers = graph.edgesOf(node).map(({ from }) => from.name)
      const newest = new Reader(query, probeRange(time, node.stats.count), signal)
      const values = await newest.values(
        allOf(amongServices(SERVICE, callers), anyOf([...node.conditions])),
        NAMES,
      )
      values.sort((a, b) => b.value - a.value)
      node.aliases = [
        ...new Set(values.flatMap(({ labels }) => NAMES.map((key) => labels[key]).filter(isSet))),
      ]
    }),
  )
}
