import { FLAG, has, type Operation, type TraceData } from './model'

/** Counts and times by service and name, the largest part of the critical path first. */
export function operations(trace: Omit<TraceData, 'operations'>): Operation[] {
  const found = new Map<number, Operation>()
  const keyOf = (i: number) => (trace.service[i] ?? 0) * trace.strings.length + (trace.name[i] ?? 0)
  for (let i = 0; i < trace.count; i++) {
    const length = trace.length[i] ?? 0
    let operation = found.get(keyOf(i))
    if (!operation) {
      operation = {
        service: trace.services[trace.service[i] ?? 0] ?? '',
        name: trace.strings[trace.name[i] ?? 0] ?? '',
        count: 0,
        errors: 0,
        total: 0,
        self: 0,
        longest: -1,
        example: i,
        critical: 0,
      }
      found.set(keyOf(i), operation)
    }
    operation.count++
    operation.total += length
    operation.self += trace.self[i] ?? 0
    if (has(trace, i, FLAG.error)) operation.errors++
    if (length > operation.longest) {
      operation.longest = length
      operation.example = i
    }
  }
  trace.path.span.forEach((span, i) => {
    const operation = found.get(keyOf(span))
    if (operation) operation.critical += (trace.path.to[i] ?? 0) - (trace.path.from[i] ?? 0)
  })
  return [...found.values()].sort((a, b) => b.critical - a.critical || b.self - a.self)
}

/** The spans of one operation that call the same service, and their part of the critical path. */
export interface Wait {
  service: string
  name: string
  callee: string | undefined
  count: number
  critical: number
  /** The span with the most self time. */
  example: number
}

/** The other service that all children of a span belong to, or -1. */
export function calleeOf({ service, end }: TraceData, span: number): number {
  const last = end[span] ?? 0
  const callee = span + 1 < last ? (service[span + 1] ?? 0) : -1
  for (let child = span + 1; child < last; child = end[child] ?? last)
    if (service[child] !== callee) return -1
  return callee === service[span] ? -1 : callee
}

/** What a trace waited for, the longest first. A name such as `HTTP GET` is split by the service or the host that it calls. */
export function waits(trace: TraceData, targets: Map<number, string>): Wait[] {
  const found = new Map<number | string, Wait>()
  const ofSpan = Array.from(trace.service, (service, i) => {
    const [name, callee] = [trace.name[i] ?? 0, calleeOf(trace, i)]
    const host = callee < 0 ? targets.get(i)?.split('/')[0] : undefined
    const number = (service * trace.strings.length + name) * (trace.services.length + 1) + callee + 1
    const key = host ? `${number} ${host}` : number
    const wait = found.get(key) ?? {
      service: trace.services[service] ?? '',
      name: trace.strings[name] ?? '',
      callee: host ?? trace.services[callee],
      count: 0,
      critical: 0,
      example: i,
    }
    found.set(key, wait)
    wait.count++
    if ((trace.self[i] ?? 0) > (trace.self[wait.example] ?? 0)) wait.example = i
    return wait
  })
  trace.path.span.forEach((span, i) => {
    const wait = ofSpan[span]
    if (wait) wait.critical += (trace.path.to[i] ?? 0) - (trace.path.from[i] ?? 0)
  })
  return [...found.values()].sort((a, b) => b.critical - a.critical)
}
