import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useRef } from 'preact/hooks'
import { tenant } from '../api/client'
import { explain } from '../api/http'
import { clock } from '../format'
import { useLoad } from '../parts/load'
import { link } from '../route'
import { hasStatus, loadDecision, pinTrace, type Decision, type Vote } from './api'
import { ADMIN, mayEdit, mayView, READ, useAction, useReload } from './parts'
import { decisionText, percent } from './text'

/** How often an undecided trace is asked about. */
const EVERY = 2000

const TITLES = { keep: 'Kept', drop: 'Dropped', undecided: 'Undecided' }

function voteText({ vote, action, error }: Vote): string {
  if (error) return 'abstains'
  if (vote === 0) return 'no match'
  return vote >= 1 ? action : `${action} ${percent(vote)}`
}

function Details({ decision }: { decision: Decision }): VNode {
  const { votes, probability, probability_before_limits: voted, randomness, threshold } = decision
  // Thresholds are rounded, so a small difference is no limit.
  const limited = probability !== undefined && voted !== undefined && probability < 0.99 * voted
  const notes = [
    decision.decided_at && `Decided at ${clock(Date.parse(decision.decided_at))}.`,
    decision.anomaly && `Anomaly detection selected it: ${decision.anomaly}.`,
    limited && `The votes give ${percent(voted)}; after limits, its probability was ${percent(probability)}.`,
    randomness &&
      threshold &&
      (probability ?? 1) < 1 &&
      `A trace is kept if its randomness (${randomness}) is at least the threshold (${threshold.padEnd(randomness.length, '0')}).`,
    votes
      ? 'The votes are those of the current policies, on all spans so far. The highest wins.'
      : 'Votes are known only for recent traces.',
  ]
  return (
    <div class="votes" tabIndex={0} role="region" aria-label="Votes">
      {votes && (
        <table>
          <thead>
            <tr>
              <th>Policy</th>
              <th>Vote</th>
              <th>Type and reason</th>
            </tr>
          </thead>
          <tbody>
            {votes.map((vote) => (
              <tr key={vote.name} class={vote.vote > 0 ? '' : 'muted'}>
                <td class="policy-name">
                  {vote.name === decision.policy ? <b>{vote.name}</b> : vote.name}{' '}
                  {vote.mode === 'shadow' && <span class="badge">shadow</span>}
                </td>
                <td>{voteText(vote)}</td>
                <td>{[vote.type, vote.error ?? vote.reason].filter(Boolean).join(': ')}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      <p class="muted small">
        {notes.filter(Boolean).join(' ')} <a href={link('sampling')}>Policies</a>
      </p>
    </div>
  )
}

function unknownText(error: unknown): string {
  if (!mayView()) return `Seeing why this trace was kept or dropped needs the scope ${READ}.`
  if (tenant.value.includes('|')) return 'Choose one tenant to see why this trace was kept or dropped.'
  if (hasStatus(error, 404))
    return 'No decision is known: the trace is older than samplers remember, or came while sampling was off.'
  return error === undefined ? 'Loading…' : explain(error)
}

/** Why a trace was kept or dropped, as a line of its header. Late `spans` may change it. */
export function DecisionLine({ id, spans }: { id: string; spans: number }): VNode {
  const may = mayView() && !tenant.value.includes('|')
  const loaded = useLoad(may ? `${id} ${spans}` : null, (signal) => loadDecision(id, signal))
  const pinned = useSignal<Decision | undefined>(undefined)
  const decision = pinned.value ?? (loaded.error === undefined ? loaded.data : undefined)
  useReload(loaded, decision?.decision === 'undecided' ? EVERY : null)
  const expanded = useSignal(false)
  const why = useRef<HTMLButtonElement>(null)
  const action = useAction()
  const pin = (): void =>
    action.run(async () => {
      pinned.value = await pinTrace(id)
      why.current?.focus()
    })
  return (
    <section class="decision" aria-label="Sampling decision">
      <p class="waited">
        <span class="muted">Sampling</span>
        {!decision && <span class="muted">{unknownText(loaded.error)}</span>}
        {decision && (
          <>
            <span role="status">
              <b class={`badge decision-${decision.decision}`}>
                {decision.pinned ? 'Pinned' : TITLES[decision.decision]}
              </b>{' '}
              {decisionText(decision)}
              {decision.decision === 'drop' && ' It will be gone in a few minutes.'}
            </span>
            <button
              ref={why}
              type="button"
              aria-expanded={expanded.value}
              onClick={() => (expanded.value = !expanded.value)}
            >
              Why?
            </button>
            {decision.decision !== 'keep' &&
              (mayEdit() ? (
                <button type="button" title="Stores the trace like a kept one" onClick={pin}>
                  {action.busy ? 'Pinning…' : 'Pin'}
                </button>
              ) : (
                <span class="muted">Pinning needs the scope {ADMIN}.</span>
              ))}
          </>
        )}
      </p>
      {action.failure}
      {decision && expanded.value && <Details decision={decision} />}
    </section>
  )
}
