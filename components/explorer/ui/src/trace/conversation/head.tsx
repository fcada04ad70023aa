import type { VNode } from 'preact'
import { count, duration } from '../../format'
import type { Work } from './calls'

const MODELS = 20

/** The totals of the whole trace. */
export function Totals({
  work,
  calls,
  onFailure,
}: {
  work: Work
  calls: number
  onFailure: () => void
}): VNode {
  const { models, steps } = work
  const tools = steps.filter((step) => step.isTool)
  const failed = tools.filter(({ error }) => error).length
  const all = [0, 1].map((i) => models.reduce((sum, { tokens }) => sum + (tokens[i] ?? 0), 0))
  const rows = [
    ...models.slice(0, MODELS),
    ...(models.length > 1 ? [{ model: 'All models', tokens: all }] : []),
  ]
  return (
    <div class="totals">
      {rows.length > 0 && (
        <table aria-label="Tokens by model">
          <thead>
            <tr>
              <th>Model</th>
              <th class="number">Input tokens</th>
              <th class="number">Output tokens</th>
            </tr>
          </thead>
          <tbody>
            {rows.map(({ model, tokens }, i) => (
              <tr key={i}>
                <td>{model || 'unknown model'}</td>
                {tokens.map((value) => (
                  <td class="number">{value.toLocaleString('en')}</td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      )}
      <p>
        {count(calls, 'call')} to models
        {tools.length > 0 &&
          `; ${count(tools.length, 'tool call')}, ${duration(tools.reduce((sum, { length }) => sum + length, 0))} together`}
        {failed > 0 && (
          <>
            {'; '}
            <button
              type="button"
              class="link error-text"
              title="Go to the next failed tool"
              onClick={onFailure}
            >
              {failed} failed
            </button>
          </>
        )}
        {work.note && <span class="muted">. {work.note}</span>}
      </p>
    </div>
  )
}
