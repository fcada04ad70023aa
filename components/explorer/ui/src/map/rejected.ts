/** Counts the calls that have failed with an HTTP status of 4xx, which is no fault of the callee. 429 means overload, so it is one. */
import { ofSpan } from '../semconv/conditions'
import { HTTP_STATUS } from '../semconv/table'
import { allOf, anyOf } from '../traceql'
import { callFields, callIdentity, namingCondition, serviceOf, type Call } from './calls'
import { amongServices, groupCondition, SERVICE } from './labels'
import type { Reader } from './reader'

const REJECTED = allOf(
  'status = error',
  anyOf(ofSpan(HTTP_STATUS).map((code) => `${code} >= 400 && ${code} < 500 && ${code} != 429`)),
)

/** Sets `rejected` in the calls' figures. If there are none, it sends at most one query. */
export async function setRejected(reader: Reader, calls: Call[]): Promise<void> {
  const failing = calls.filter(({ stats }) => stats.errors > 0)
  if (failing.length === 0) return
  const spans = allOf(amongServices(SERVICE, failing.map(serviceOf)), REJECTED)
  const byNaming = Map.groupBy(failing, ({ naming }) => naming)
  if (byNaming.size > 1 && (await reader.values(allOf('kind = client', spans), [])).length === 0) return
  await Promise.all(
    [...byNaming].map(async ([naming, own]) => {
      const by = callFields(naming, 'span')
      const values = await reader.values(allOf(spans, namingCondition(naming, 'span')), by)
      const counts = new Map(values.map(({ literals, value }) => [groupCondition(literals, by), value]))
      for (const call of own)
        call.stats.rejected = Math.min(call.stats.errors, counts.get(callIdentity(call, 'span')) ?? 0)
    }),
  )
}
