import { errorRatio } from '../api/figures'
import { number, percent, seconds } from '../format'
import { link, route } from '../route'
import { serviceName } from '../service/link'
import type { Edge, MapNode } from './graph'
import { isLocal } from './peers'
import { hasFaults, type Stats } from './stats'

/** A local database is known by its own name, unless that is a number, as in Redis. */
export function nodeName({ name, aliases = [] }: MapNode): string {
  const [own, another] = isLocal(name) ? aliases.filter((alias) => /\D/.test(alias) && alias !== name) : []
  return own ? `${own}${another ? ', …' : ''} on ${name}` : serviceName(name)
}

export function focusLink(node?: MapNode): string {
  const { q, from, to } = route.value.params
  return link('map', { q, from, to, node: node?.id })
}

/** `service`, `postgresql database`, `kafka queue`. */
export const nodeType = ({ kind, system, name }: MapNode): string =>
  system && system !== name ? `${system} ${kind}` : kind

export const rateText = (of: Edge | MapNode): string => `${number(of.stats.count / of.seconds)}/s`

export const errorText = (stats: Stats): string => percent(errorRatio(stats))

/** `3 % errors`, `2 % 4xx`, or both. */
export const failureText = (stats: Stats): string =>
  [
    hasFaults(stats) && `${percent((stats.errors - stats.rejected) / stats.count)} errors`,
    stats.rejected > 0 && `${percent(stats.rejected / stats.count)} 4xx`,
  ]
    .filter(Boolean)
    .join(', ')

export const p95Text = ({ p95, isBound }: Stats): string => `${isBound ? '≤ ' : ''}${seconds(p95)}`

/** Stands before each figure of an edge. */
export const estimateMark = ({ estimated }: Edge): string => (estimated ? '≈ ' : '')

export const edgeP95Text = ({ estimated, stats }: Edge): string =>
  estimated ? `≈ ${seconds(stats.p95)}` : p95Text(stats)
