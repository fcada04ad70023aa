/** An address that a service has answered is that service, also for the calls that it has not answered. */
import { metricsRange } from '../api/metrics'
import { splitQuery } from '../query'
import { allOf, anyOf, fitting } from '../traceql'
import { readAnswersOfFew } from './answers'
import { peerOf, serviceOf, type Call, type Naming } from './calls'
import { CALLER, literalOf } from './labels'
import { isLocal, peerName } from './peers'
import { fieldOf, Reader, type Side } from './reader'

/** A service that is frozen or down answers nothing. Its address is looked up in so many seconds before the range. */
const LOOK_BACK = 3600
/** Only for calls with so many errors, which are most of their spans: healthy external peers must cost no query. */
const ERRORS = 5

/** A local address means something else for each caller. */
const keyOf = (caller: string, peer: string): string => (isLocal(peer) ? `${caller}\0${peer}` : peer)

export class Addresses {
  private readonly services = new Map<string, Set<string>>()

  add(caller: string, peer: string, service: string): void {
    const key = keyOf(caller, peer)
    this.services.set(key, (this.services.get(key) ?? new Set<string>()).add(service))
  }

  addAnswers(calls: Call[]): void {
    for (const call of calls) {
      const peer = peerOf(call)
      if (peer !== undefined)
        for (const answer of call.answers) this.add(serviceOf(call), peer, serviceOf(answer))
    }
  }

  /** Undefined unless exactly one service has answered there. */
  service(caller: string, peer: string | undefined): string | undefined {
    const [service, another] = (peer !== undefined && this.services.get(keyOf(caller, peer))) || []
    return another === undefined ? service : undefined
  }

  /** Adds the services that have answered at the addresses of failing calls, for any caller, before the range or in it. */
  async lookBack({ query, range, signal }: Reader, naming: Naming, calls: Call[]): Promise<void> {
    const isOpen = (call: Call): boolean =>
      call.answers.length === 0 &&
      call.stats.errors >= Math.max(ERRORS, call.stats.count / 2) &&
      this.service(serviceOf(call), peerOf(call)) === undefined
    const addressOf = ({ literals }: Call, side: Side): string =>
      allOf(...naming.fields.map((field) => `${fieldOf(side, field)} = ${literalOf(literals, field)}`))
    const open =
      naming.type === 'peer' ? fitting(calls.filter(isOpen), (call) => addressOf(call, 'parent')) : []
    if (open.length === 0) return
    // The filter may match only the traces that fail.
    const earlier = new Reader(
      `{} ${splitQuery(query).hints}`,
      metricsRange({ start: range.start - LOOK_BACK, end: range.end }),
      signal,
    )
    const narrow = (side: Side): string => anyOf([...new Set(open.map((call) => addressOf(call, side)))])
    for (const answer of await readAnswersOfFew(earlier, naming, narrow)) {
      const peer = peerName(naming.fields.map((field) => answer.labels[fieldOf('parent', field)]))
      this.add(answer.labels[CALLER] ?? '', peer, serviceOf(answer))
    }
  }
}
