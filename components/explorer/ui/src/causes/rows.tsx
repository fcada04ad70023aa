import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { count, number, percent, shortened } from '../format'
import { serviceClass } from '../parts/common'
import { peerLink, serviceLink, serviceName } from '../service/link'
import { eachFindingOnce, partiesOf, type Causes, type Finding, type ListedCause, type Spans } from './api'
import { exampleLink, searchLink } from './links'
import { Operation, seconds, signed } from './parts'

const CAUSES = 3
const FINDINGS = 2
const OPERATIONS = 12
/** A critical time that has changed by less than this share of the largest change is folded. */
const CHANGED_SHARE = 0.02
const MAX_STATEMENT = 1000

const TYPES: Record<string, string> = {
  self_time: 'Self time',
  call_gap: 'Between caller and callee',
  call_count: 'Calls per request',
  errors: 'Errors',
  queue_time: 'Queue time',
  connection_pool: 'Waiting for a pooled connection',
  moved_calls: 'Calls have moved to this peer',
  critical_time: 'Requests spend more time here. One span',
  silent: 'Silent, while its callers go on. Answers per call',
}

const UNITS: Record<Finding['unit'], (value: number) => string> = {
  seconds,
  calls: number,
  ratio: (value) => `${number(value * 100)} %`,
}

/** The response, and the query that selected its observed traces. */
export interface Shown {
  found: Causes
  selection: string
}

function Examples(props: { ids: string[]; spans: Spans; label: string; failed?: boolean }): VNode {
  const { ids, spans, label, failed = false } = props
  return (
    <>
      {ids.map((id, i) => (
        <a
          key={id}
          class="example"
          href={exampleLink(id, spans, failed)}
          title={`Trace ${id}`}
          aria-label={`${label} ${i + 1}`}
        >
          {i + 1}
        </a>
      ))}
    </>
  )
}

/** Shows the first of a list, and a button for all. */
function useFirst<T>(list: T[], first: number, what: string): [T[], VNode | false] {
  const every = useSignal(false)
  return [
    every.value ? list : list.slice(0, first),
    list.length > first && (
      <button type="button" class="quiet" onClick={() => (every.value = !every.value)}>
        {every.value ? `Show fewer ${what}s` : `Show ${count(list.length - first, `more ${what}`)}`}
      </button>
    ),
  ]
}

function Competitor({ spans: { competingEndpoint: endpoint } }: { spans: Spans }): VNode | null {
  if (!endpoint) return null
  return (
    <span class="badge">
      {endpoint.growth ? `${number(endpoint.growth)} times as busy` : 'new endpoint'}:{' '}
      {endpoint.operation || 'unnamed'} of {serviceName(endpoint.service)}
    </span>
  )
}

function FindingItem({ finding, found, selection }: Shown & { finding: Finding }): VNode {
  const { type, concentratedIn: place, addedSeconds, examples, endpoint, statement, exception } = finding
  const { detail, url, retries, newValues = [] } = finding
  const values = [...newValues, ...(finding.attributes ?? [])].filter(
    ({ attribute, value }) => !(place && attribute.endsWith(place.attribute) && value === place.value),
  )
  const value = UNITS[finding.unit]
  return (
    <li class="finding" title={finding.message}>
      <div>
        <Operation spans={finding} />
        <p>
          <span class="muted">{TYPES[type === 'errors' ? type : (detail ?? type)] ?? type}:</span>{' '}
          {value(finding.baseline)} → <b>{value(finding.observed)}</b>
          {addedSeconds > 0 && !endpoint && (
            <span class="muted">, {signed(addedSeconds)} per request</span>
          )}{' '}
          {place && (
            <span class="badge">
              {number(place.share * 100)} % in {place.attribute} = {place.value}
            </span>
          )}
        </p>
        {retries && (
          <p>
            <span class="muted">Retried:</span> {number(retries.baselineAttempts)} →{' '}
            <b>{number(retries.attempts)}</b> attempts per call, with {seconds(retries.backoffSeconds)} of
            backoff
          </p>
        )}
        {finding.competingEndpoint && (
          <p>
            <span class="muted">Competes with:</span> <Competitor spans={finding} />
          </p>
        )}
        {url && <p class="code">{shortened(url)}</p>}
        {exception && <p class="code error-text">{shortened(exception)}</p>}
        {statement && <p class="code statement">{shortened(statement, MAX_STATEMENT)}</p>}
        {endpoint && (
          <p class="hit">
            <span class="muted">Endpoint:</span> {endpoint.operation || 'unnamed'}{' '}
            <span class="muted">of {serviceName(endpoint.service)}</span>
            {finding.unit !== 'ratio' && type !== 'queue_time' && detail !== 'silent' && (
              <>
                , {seconds(endpoint.baseline)} → <b>{seconds(endpoint.observed)}</b>
                {endpoint.addedSeconds > 0 && (
                  <span class="muted">, {signed(endpoint.addedSeconds)} from this finding</span>
                )}
              </>
            )}
          </p>
        )}
        {values.length > 0 && (
          <ul class="apart" aria-label="What sets these traces apart">
            {values.map(({ attribute, value, condition, share, baselineShare, symptom, service }) => (
              <li key={condition}>
                <a class={symptom ? 'muted' : ''} href={searchLink(finding, selection, found, condition)}>
                  {attribute} = {shortened(value) || '(empty)'}
                </a>{' '}
                <span class="muted">
                  {service && `of ${service}, `}in {percent(share)} of these traces, {percent(baselineShare)}{' '}
                  of the {newValues.some((one) => one.condition === condition) ? 'baseline' : 'others'}
                </span>
              </li>
            ))}
          </ul>
        )}
      </div>
      <p class="examples">
        {examples.length > 0 && <span class="muted">Examples</span>}
        <Examples ids={examples} spans={finding} label="Example" failed={type === 'errors'} />
        <a href={searchLink(finding, selection, found)}>Search</a>
      </p>
    </li>
  )
}

function CauseItem({ cause, ...shown }: Shown & { cause: ListedCause }): VNode {
  const { found } = shown
  const [findings, more] = useFirst(cause.findings, FINDINGS, 'finding')
  const share = cause.score / (found.causes[0]?.score || 1)
  // A database or queue sends no spans, so its page is on the map.
  const hasSpans = cause.findings.some(
    ({ service, type }) => service === cause.service || type === 'call_gap',
  )
  const from = String(
    Math.min(found.start, Math.max(found.baselineStart, 2 * found.start - found.end)) * 1000,
  )
  const page = (hasSpans ? serviceLink : peerLink)(cause.service, { from, to: String(found.end * 1000) })
  return (
    <li class={serviceClass(cause.service)}>
      <header>
        <h3>
          <span class="dot" /> {partiesOf(cause)}
        </h3>
        <span class="score" aria-hidden="true">
          <span style={{ width: `${share * 100}%` }} />
        </span>
        <span class="muted" title={`Score ${number(cause.score)}. Scores compare only within this list`}>
          {share < 1 ? `${Math.round(share * 100)} % as strong as the first` : 'strongest evidence'}
        </span>
        <a href={page}>{hasSpans ? 'Service page' : 'Show on the map'}</a>
      </header>
      <ul>
        {findings.map((finding, i) => (
          <FindingItem key={i} finding={finding} {...shown} />
        ))}
      </ul>
      {more}
    </li>
  )
}

/** The services that explain the difference, each with its findings. */
export function Ranking(shown: Shown): VNode {
  const [causes, more] = useFirst(eachFindingOnce(shown.found.causes), CAUSES, 'cause')
  return (
    <section class="card">
      <h2>
        Likely causes <span class="muted">A correlation, the strongest first</span>
      </h2>
      <ol class="ranking" aria-label="Likely causes">
        {causes.map((cause) => (
          <CauseItem key={cause.service} cause={cause} {...shown} />
        ))}
      </ol>
      {more}
    </section>
  )
}

function Bar({ value, most, kind }: { value: number; most: number; kind: 'selected' | 'others' }): VNode {
  return (
    <div class={`share share-${kind}`}>
      <span class="share-bar" style={{ width: `${(value / most) * 100}%` }} />
      <span class="share-text">{seconds(value)}</span>
    </div>
  )
}

/** Critical time per request by operation, on both sides. */
export function CriticalPath({ found, selection }: Shown): VNode {
  const changes = found.criticalPath.map((row) => row.observed - row.baseline)
  const changed = changes.filter((added) => added > CHANGED_SHARE * Math.max(0, ...changes)).length
  const first = found.status === 'changed' ? Math.min(changed || 1, OPERATIONS) : OPERATIONS
  const [rows, more] = useFirst(found.criticalPath, first, 'operation')
  const most = Math.max(1e-9, ...rows.flatMap((row) => [row.baseline, row.observed]))
  const compared = found.traces > 0 && found.baselineTraces > 0
  return (
    <section class="card">
      <h2>
        Critical time per request{' '}
        <span class="muted">What the average request waited for, the largest increase first</span>
      </h2>
      <table class="critical" aria-label="Critical time per request">
        <thead>
          <tr>
            <th>Operation</th>
            <th>
              <span class="key key-others" /> baseline <span class="key key-selected" /> observed
            </th>
            <th class="number">Change</th>
            <th>Example traces</th>
          </tr>
        </thead>
        <tbody>
          {rows.map((row, i) => {
            const added = row.observed - row.baseline
            return (
              <tr key={i}>
                <td>
                  <Operation spans={row} /> <span class="muted">({row.kind})</span> <Competitor spans={row} />
                </td>
                <td>
                  <Bar value={row.baseline} most={most} kind="others" />
                  <Bar value={row.observed} most={most} kind="selected" />
                </td>
                <td class={`number ${compared && added > found.duration * 0.05 ? 'worse' : 'muted'}`}>
                  {compared && added !== 0 ? signed(added) : '–'}
                </td>
                <td>
                  <p class="examples">
                    <Examples ids={row.examples} spans={row} label="Example" />
                    {row.examples.length > 0 && <a href={searchLink(row, selection, found)}>Search</a>}
                    {row.baselineExamples?.[0] && (
                      <a href={exampleLink(row.baselineExamples[0], row, false)}>Baseline</a>
                    )}
                  </p>
                </td>
              </tr>
            )
          })}
        </tbody>
      </table>
      {more}
    </section>
  )
}
