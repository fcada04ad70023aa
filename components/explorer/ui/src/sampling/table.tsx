import type { VNode } from 'preact'
import { clock } from '../format'
import type { Counts, Policy, Problem, Unit } from './api'
import { changeOf, deleted, modeOf, problemsOfPolicy, type Draft } from './draft'
import { problemText } from './fields'
import { mayEdit } from './parts'
import { keptBy } from './series'
import { amount, limitText, percent, ruleText } from './text'

/** The policies of a draft with what they have kept, and the deleted ones below. */
export function PolicyTable(props: {
  draft: Draft
  total: Counts | undefined
  unit: Unit
  problems: Problem[]
  onOpen: (index: number) => void
  onChange: (policies: Policy[]) => void
}): VNode {
  const { total, unit, onChange } = props
  const { base, set } = props.draft
  const row = (policy: Policy, index: number): VNode => {
    const isDeleted = index >= set.policies.length
    const change = isDeleted ? 'deleted' : changeOf(base, policy)
    const saved = base.policies.find(({ id }) => id === policy.id)
    const kept = total && saved && policy.type !== 'drop' ? keptBy(total, saved.name, unit) : null
    const mode = modeOf(policy)
    const verb = isDeleted ? 'Restore' : 'Delete'
    const open = mayEdit() ? 'Edit' : 'View'
    return (
      <tr key={policy.id ?? `new ${policy.name}`} class={isDeleted ? 'deleted' : ''}>
        <td class="policy-name">
          <b>{policy.name}</b> {change && <span class="badge">{change}</span>}
          <div class="muted">{policy.type}</div>
        </td>
        <td class="policy-rule">
          <div>{ruleText(policy)}</div>
          {limitText(policy) && <p class="muted">at most {limitText(policy)}</p>}
          {problemsOfPolicy(props.problems, index).map((problem, i) => (
            <p key={i} class="error-text">
              {problemText(problem)}
            </p>
          ))}
        </td>
        <td>
          {mode === 'enforce' ? mode : <span class="badge">{mode}</span>}
          {policy.expires_at && mode !== 'expired' && (
            <div class="muted">until {clock(Date.parse(policy.expires_at))}</div>
          )}
        </td>
        <td class="number">
          {kept === null ? '–' : `${unit === 'bytes' && kept > 0 ? '≈\u00a0' : ''}${amount(kept, unit)}`}
          {total && !!kept && <div class="muted">{percent(kept / total.kept[unit])} of kept</div>}
        </td>
        <td class="number">
          {!isDeleted && (
            <button type="button" aria-label={`${open} ${policy.name}`} onClick={() => props.onOpen(index)}>
              {open}
            </button>
          )}{' '}
          {mayEdit() && (
            <button
              type="button"
              aria-label={`${verb} ${policy.name}`}
              onClick={() =>
                onChange(isDeleted ? [...set.policies, policy] : set.policies.toSpliced(index, 1))
              }
            >
              {verb}
            </button>
          )}
        </td>
      </tr>
    )
  }
  return (
    <div class="scroll" tabIndex={0} role="region" aria-label="Policies">
      <table class="policies">
        <thead>
          <tr>
            <th>Policy</th>
            <th>Rule</th>
            <th>Mode</th>
            <th class="number" title="Each trace counts once, for the policy with the highest vote">
              Kept {unit}
            </th>
            <th class="number">Actions</th>
          </tr>
        </thead>
        <tbody>{[...set.policies, ...deleted(base, set)].map(row)}</tbody>
      </table>
    </div>
  )
}
