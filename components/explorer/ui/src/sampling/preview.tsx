import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { count, duration } from '../format'
import { Failure } from '../parts/common'
import { useLoad, type Loaded } from '../parts/load'
import { refreshes } from '../range'
import {
  loadPreview,
  problemsOf,
  type Estimate,
  type PolicySet,
  type Preview,
  type Problem,
  type Unit,
} from './api'
import { policyIndex } from './draft'
import { problemText } from './fields'
import { Missing, TraceLinks, UnitPicker, UNITS } from './parts'
import { amount, estimateText, intervalText, percent } from './text'

const EXAMPLES = 5

/** The answer names its set: an old one stays while the next is on its way. */
export function usePreview(set: PolicySet | null, version: number): Loaded<Preview> {
  const key = set && JSON.stringify([set, version])
  const loaded = useLoad(key && key + refreshes.value, async (signal) => ({
    key,
    preview: set ? await loadPreview(set, signal) : undefined,
  }))
  return {
    ...loaded,
    data: loaded.data?.key === key ? loaded.data.preview : undefined,
    error: key === null || loaded.loading ? undefined : loaded.error,
  }
}

function Cell({ estimate, format }: { estimate: Estimate; format: (value: number) => string }): VNode {
  const interval = intervalText(estimate, format)
  return (
    <td class="number">
      {estimateText(estimate, format)}
      {interval && <div class="muted interval">{interval}</div>}
    </td>
  )
}

function Totals({ preview }: { preview: Preview }): VNode {
  const { input, current, kept, diff, keep_rate } = preview
  return (
    <div class="scroll" tabIndex={0} role="region" aria-label="Preview totals">
      <table>
        <thead>
          <tr>
            <th>Unit</th>
            {['Input', 'Kept now', 'Would keep', 'Keep rate', 'Gained', 'Lost'].map((title) => (
              <th key={title} class="number">
                {title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {(Object.keys(UNITS) as Unit[]).map((unit) => {
            const format = (value: number): string => amount(value, unit)
            return (
              <tr key={unit}>
                <td>{UNITS[unit]}</td>
                <Cell estimate={input[unit]} format={format} />
                <Cell estimate={current.kept[unit]} format={format} />
                <Cell estimate={kept[unit]} format={format} />
                <Cell estimate={keep_rate[unit]} format={percent} />
                <Cell estimate={diff.added[unit]} format={format} />
                <Cell estimate={diff.removed[unit]} format={format} />
              </tr>
            )
          })}
        </tbody>
      </table>
    </div>
  )
}

function ByPolicy({ preview }: { preview: Preview }): VNode {
  const chosen = useSignal<Unit>('traces')
  const unit = chosen.value
  const format = (value: number): string => amount(value, unit)
  return (
    <>
      <div class="state">
        <h3>By policy</h3>
        <div class="range">
          <UnitPicker label="Unit of the preview" unit={unit} onChange={(next) => (chosen.value = next)} />
        </div>
      </div>
      <div class="scroll" tabIndex={0} role="region" aria-label="Preview by policy">
        <table>
          <thead>
            <tr>
              <th>Policy</th>
              <th class="number">Matches</th>
              <th class="number">Alone</th>
              <th class="number">Unique</th>
            </tr>
          </thead>
          <tbody>
            {preview.policies.map((policy) => (
              <tr key={policy.name}>
                <td class="policy-name">
                  {policy.name} {policy.action === 'drop' && <span class="badge">drops</span>}{' '}
                  {policy.mode !== 'enforce' && <span class="badge">{policy.mode}</span>}
                  {policy.errors.traces.value > 0 && (
                    <div class="error-text">
                      Its condition fails on {count(Math.round(policy.errors.traces.value), 'trace')}.
                    </div>
                  )}
                </td>
                <Cell estimate={policy.matched[unit]} format={format} />
                <Cell estimate={policy.alone[unit]} format={format} />
                <Cell estimate={policy.unique[unit]} format={format} />
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <p class="muted small">
        Alone: what it would keep as the only policy. Unique: what no other policy keeps. A number with ≈ is
        an estimate, with its 95 % interval below.
      </p>
    </>
  )
}

/** Messages that name their policy need no path. */
function warningText(warning: Problem, preview: Preview): string {
  const name = preview.policies[policyIndex(warning) ?? -1]?.name
  return name === undefined || warning.message.startsWith('policy "')
    ? warning.message
    : `policy "${name}": ${warning.message}`
}

function Result({ preview }: { preview: Preview }): VNode {
  const { evaluated_traces: traces, sample_rate: rate, diff } = preview
  const caveats = preview.warnings.filter(({ code }) => code === 'approximate')
  const examples: [string, string[]][] = [
    ['Gained', diff.added.examples],
    ['Lost', diff.removed.examples],
  ]
  return (
    <div class="preview">
      {preview.warnings
        .filter((warning) => !caveats.includes(warning))
        .map((warning, i) => (
          <p key={i} class="notice">
            <b>Warning:</b> {warningText(warning, preview)}
          </p>
        ))}
      <Missing missing={preview.missing} />
      {traces === 0 ? (
        <p role="status">The policies are valid, but there are no recent traces to try them on.</p>
      ) : (
        <>
          <p role="status">
            <b>Would keep {estimateText(preview.keep_rate.traces, percent)} of the traces</b> and{' '}
            {estimateText(preview.keep_rate.bytes, percent)} of the bytes.{' '}
            <span class="muted">
              Tried on {count(traces, `${preview.source} trace`)} from{' '}
              {duration(preview.window.seconds * 1e9)}
              {rate < 1 && `, a sample of ${percent(rate)}`}.
            </span>
          </p>
          <Totals preview={preview} />
          {examples.map(
            ([title, ids]) =>
              ids.length > 0 && (
                <p key={title}>
                  <span class="muted">{title}, for example:</span> <TraceLinks ids={ids.slice(0, EXAMPLES)} />
                </p>
              ),
          )}
          {preview.policies.length > 0 && <ByPolicy preview={preview} />}
          {caveats.map((caveat, i) => (
            <p key={i} class="muted small">
              Note on {warningText(caveat, preview)}.
            </p>
          ))}
        </>
      )}
    </div>
  )
}

/** What a set would have done with recent traffic. */
export function PreviewResult({ loaded }: { loaded: Loaded<Preview> }): VNode {
  const problems = problemsOf(loaded.error)
  if (problems.length > 0) {
    return (
      <div class="failure" role="alert">
        <ul>
          {problems.map((problem, i) => (
            <li key={i}>{policyIndex(problem) === null ? problemText(problem) : problem.message}</li>
          ))}
        </ul>
      </div>
    )
  }
  if (loaded.error !== undefined) return <Failure error={loaded.error} retry={loaded.retry} />
  if (loaded.data) return <Result preview={loaded.data} />
  return (
    <p class="muted card-empty preview-waiting" role="status">
      Trying the policies on recent traces…
    </p>
  )
}
