/** Finds the services that answer calls, by grouping handlers by the fields of their parents. */
import { sum } from '../api/metrics'
import { HANDLERS } from '../semconv/conditions'
import { restricted } from '../tenants'
import { allOf, anyOf, fitsUrl } from '../traceql'
import {
  answerCondition,
  callerCondition,
  callFields,
  callIdentity,
  namingCondition,
  noCaller,
  serviceOf,
  type Call,
  type Naming,
} from './calls'
import { amongServices, CALLER, groupCondition, SERVICE } from './labels'
import { ChildReader, fieldOf, type Group, type Reader, type Side } from './reader'
import { withErrors, type Stats } from './stats'

/** A few calls begin within the range and are answered after it. So small a share changes no figure that is shown. */
const NEGLIGIBLE = 0.001

const answerFields = (naming: Naming): string[] => [SERVICE, ...callFields(naming, 'parent')]

/** The part of a call that none of its `answers` has. The p95 is that of the whole call. */
export function unanswered({ stats, answers }: Call): Stats {
  const rest = (figure: 'count' | 'errors'): number =>
    Math.max(0, stats[figure] - sum(answers.map((answer) => answer.stats[figure])))
  return { ...withErrors(stats, rest('errors')), count: Math.max(rest('count'), rest('errors')) }
}

/** Whether more than a share of a call's spans, or of its failed spans, have no answer. */
export function lacksAnswers(call: Call, share: number = NEGLIGIBLE): boolean {
  const { count, errors } = unanswered(call)
  return count > share * call.stats.count || errors > share * call.stats.errors
}

/** Narrows a query to some calls, or to the handlers of those, as far as a URL has room. */
export function among(calls: Call[], side: Side): string {
  const identities = calls.map((call) => callIdentity(call, side))
  const callers = amongServices(fieldOf(side, SERVICE), calls.map(serviceOf))
  return allOf(callers, fitsUrl([callers, ...identities]) ? anyOf(identities) : '')
}

/** With `strays`, a query also reads the handlers whose parent is no call. That costs little, unlike a query of their own. */
const parentCondition = (naming: Naming, side: Side, strays: boolean): string => {
  const callers = callerCondition({ ...naming, skipsWaits: false }, side)
  return strays ? anyOf([callers, noCaller(side)]) : callers
}

/** The answers that meet a condition. */
export const readAnswers = (
  reader: Reader,
  naming: Naming,
  condition: string,
  strays: boolean,
): Promise<Group[]> =>
  reader.count(
    allOf(condition, answerCondition(naming), parentCondition(naming, 'parent', strays)),
    answerFields(naming),
    'parent',
  )

/**
 * With `>`, the server joins only those split traces that have such a parent; by `parent`, it joins all that have any handler. For a
 * restricted reader an operator costs more, since it scans.
 */
const childrenOf = (reader: Reader, parents: string): Reader | null =>
  restricted.peek() ? null : ChildReader.of(reader, parents)

/** The answers to a few calls, which `narrow` selects. */
export function readAnswersOfFew(
  reader: Reader,
  naming: Naming,
  narrow: (side: Side) => string,
  strays: boolean = false,
): Promise<Group[]> {
  const children = childrenOf(reader, allOf(narrow('span'), parentCondition(naming, 'span', strays)))
  return children
    ? children.count(answerCondition(naming), answerFields(naming), 'parent')
    : readAnswers(reader, naming, narrow('parent'), strays)
}

/** The services with a handler directly below a span of a service that makes no calls. */
export async function servicesBelow(reader: Reader, service: string): Promise<string[]> {
  const children = childrenOf(reader, allOf(amongServices(SERVICE, [service]), noCaller('span')))
  const parents = children ? '' : allOf(amongServices(CALLER, [service]), noCaller('parent'))
  return (await (children ?? reader).values(allOf(`(${HANDLERS})`, parents), [SERVICE])).map(serviceOf)
}

/** Sets the calls' `answers`. Returns the services of the others. */
export function assignAnswers(naming: Naming, calls: Call[], answers: Group[]): string[] {
  const byIdentity = new Map(calls.map((call) => [callIdentity(call, 'parent'), call]))
  for (const call of calls) call.answers = []
  return answers.flatMap((answer) => {
    const call = byIdentity.get(groupCondition(answer.literals, callFields(naming, 'parent')))
    call?.answers.push(answer)
    return call ? [] : serviceOf(answer)
  })
}

/** Only a call that leads to several nodes needs the p95 of each answer. */
export function setAnswerP95(reader: Reader, naming: Naming, calls: Call[]): Promise<void> {
  const handlers = allOf(among(calls, 'parent'), namingCondition(naming, 'parent'))
  const answers = calls.flatMap((call) => call.answers)
  return reader.setP95(answers, handlers, answerFields(naming), 'parent')
}
