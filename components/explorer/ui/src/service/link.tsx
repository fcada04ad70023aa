import type { VNode } from 'preact'
import { serviceClass } from '../parts/common'
import { readConditions, writeConditions } from '../query'
import { link, route, type Params } from '../route'

/** Conditions that belong to one service, and would leave nothing of another. */
const OWN = /^((resource)?\.service\.(name|version|instance\.id)|(resource)?\.k8s\.pod\.name|(span:)?name)$/

export const serviceName = (service: string): string => service || 'no service name'

const HALF_HOUR = 1_800_000

/** The hour around a time, or the default range if that has it. */
export function around(ms: number): Params {
  const at = Math.round(ms)
  return Date.now() - at < HALF_HOUR ? {} : { from: String(at - HALF_HOUR), to: String(at + HALF_HOUR) }
}

/** The page of a service, by default with the time and the filter of this page. */
export function serviceLink(service: string, { q = '', from, to }: Params = route.value.params): string {
  const others = readConditions(q)?.filter(({ attribute }) => !OWN.test(attribute))
  return link('service', { q: others ? writeConditions(others) : q, from, to }, service)
}

/** The page of a database, queue or external peer, by the name that a cause has: `postgresql localhost`, `db.example`. */
export const peerLink = (name: string, { from, to }: Params = route.value.params): string =>
  link('map', { from, to, node: `peer:${name}` })

export function ServiceLink({ service, params }: { service: string; params?: Params }): VNode {
  return (
    <a class={`service-link ${serviceClass(service)}`} href={serviceLink(service, params)}>
      <span class="dot" /> {serviceName(service)}
    </a>
  )
}
