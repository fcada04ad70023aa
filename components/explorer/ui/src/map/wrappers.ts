/** Finds client spans that no child answers, but a span further down. The span in between has the edge. */
import { splitQuery, traceFilters } from '../query'
import { allOf } from '../traceql'
import { among, lacksAnswers, unanswered } from './answers'
import { callFields, callIdentity, namingCondition, serviceOf, type Call, type Naming } from './calls'
import { amongServices, CALLER, CROSSES, groupCondition } from './labels'
import { Reader } from './reader'

/** Reads the ancestors of the spans that meet a condition. A pipeline cannot be joined; then those of all traces count. */
class AncestorReader extends Reader {
  private readonly descendants: string

  constructor({ query, range, signal }: Reader, descendants: string) {
    super(query, range, signal)
    this.descendants = descendants
  }

  override spans(condition: string): string {
    const { spans, hints } = splitQuery(this.query)
    const filters = traceFilters(spans) ?? []
    const traces = filters.length > 0 ? `${filters.join(' && ')} && {} | ` : ''
    return `${traces}{ ${this.descendants} } << { ${condition} } ${hints}`.trim()
  }
}

/** What is left of such calls is still on its way, up to this share. */
const LATE = 0.05

/** The calls without such spans. Only the unanswered calls of the `callers`, or of all services, are looked at. */
export async function withoutWrappers(
  reader: Reader,
  naming: Naming,
  calls: Call[],
  callers: string[] | undefined,
): Promise<Call[]> {
  const open = calls.filter(
    (call) => call.answers.length === 0 && (callers?.includes(serviceOf(call)) ?? true),
  )
  if (open.length === 0) return calls
  const ancestors = new AncestorReader(reader, allOf(amongServices(CALLER, open.map(serviceOf)), CROSSES))
  const by = callFields(naming, 'span')
  const groups = await ancestors.count(allOf(among(open, 'span'), namingCondition(naming, 'span')), by)
  const wrapping = new Map(groups.map((group) => [groupCondition(group.literals, by), group]))
  return calls.flatMap((call) => {
    const wrappers = open.includes(call) && wrapping.get(callIdentity(call, 'span'))
    if (!wrappers) return [call]
    const answered = { ...call, answers: [wrappers] }
    return lacksAnswers(answered, LATE) ? [{ ...call, stats: unanswered(answered), isPart: true }] : []
  })
}
