import type { Counted } from '../api/figures'
import type { Labels, Series } from '../api/metrics'
import { readAttributes, type Condition } from '../query'
import { route } from '../route'
import { COLOURS } from '../service-colour'

export const SERVICE = 'resource.service.name'
export const VERSION = 'resource.service.version'
/** Lines of a chart. With the failing groups they are as many as there are colours. */
export const SHOWN = 6

export const busiest = (groups: Counted[]): Counted[] =>
  groups.filter(({ count }) => count > 0).slice(0, SHOWN)

export const failing = (groups: Counted[]): Counted[] =>
  groups
    .filter(({ errors }) => errors > 0)
    .sort((a, b) => b.errors - a.errors)
    .slice(0, COLOURS - SHOWN)

/** The attributes that the charts are grouped by; empty for the default. */
export const grouping = (): string[] => readAttributes(route.value.params['by'])

export const groupName = (labels: Labels, by: string[]): string =>
  by
    .map((attribute) => labels[attribute] ?? 'nil')
    .map((value) => (value === 'nil' ? '(not set)' : value || '(empty)'))
    .join(' ')

/** The filter that selects a group; null if the group lacks one of the attributes. */
export function groupConditions({ literals }: Pick<Series, 'literals'>, by: string[]): Condition[] | null {
  const conditions = by.map((attribute) => ({
    attribute,
    operator: '=',
    value: literals[attribute] ?? '"nil"',
  }))
  return conditions.some(({ value }) => value === '"nil"') ? null : conditions
}

let palette = { by: '', colours: new Map<string, number>() }

/** Colours for the groups of one chart: all different, and the same as in the other charts where that is possible. */
export function groupColours(names: string[], by: string[]): number[] {
  if (palette.by !== by.join() || palette.colours.size > 1000) palette = { by: by.join(), colours: new Map() }
  const { colours } = palette
  const known = names.map((name) => colours.get(name))
  const taken = new Set(known)
  return names.map((name, i) => {
    let colour = known[i]
    if (colour !== undefined && known.indexOf(colour) === i) return colour

    colour = colours.size % COLOURS
    while (taken.has(colour)) colour = (colour + 1) % COLOURS
    taken.add(colour)
    if (!colours.has(name)) colours.set(name, colour)
    return colour
  })
}
