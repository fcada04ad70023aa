import type { VNode } from 'preact'
import { count, shortened } from '../format'
import { Failure, IconButton } from '../parts/common'
import { Icon } from '../parts/icon'
import { useLoad } from '../parts/load'
import { Shares, ShareTable } from '../parts/share-table'
import { withAnywhere } from '../query'
import type { Range } from '../range'
import { change, link, route } from '../route'
import { loadAttributes } from './api'

/** What sets the traces of `q` apart among those of `baselineQ`. Each value leads to a search within `listed`. */
export function Affected(props: { q: string; baselineQ: string; listed: string; range: Range }): VNode {
  const { q, baselineQ, listed, range } = props
  const sides = { q, baselineQ, start: range.start, end: range.end }
  const { data, error, loading, retry } = useLoad(JSON.stringify(sides), (signal) =>
    loadAttributes(sides, signal),
  )
  if (error !== undefined && !loading) return <Failure error={error} retry={retry} />
  if (!data) return <p class="muted">Comparing…</p>
  const { traces, baselineTraces, attributes = [] } = data
  const { q: filter = '', from, to } = route.value.params
  return (
    <div class={`compare affected ${loading ? 'stale' : ''}`}>
      {attributes.every(({ symptom }) => symptom) && (
        <p>
          {baselineTraces > 0
            ? 'No attribute value sets them apart, other than the failure itself.'
            : 'There are no other traces of this kind to compare them with.'}
        </p>
      )}
      {attributes.length > 0 && (
        <ShareTable>
          {attributes.map(({ attribute, value, condition, share, baselineShare, symptom, service }) => (
            <tr key={condition}>
              <td>
                <span class="muted">{service ? `${attribute} of ${service}` : attribute}</span>
                <br />
                {shortened(value) || '(empty)'} {symptom && <span class="badge">restates the failure</span>}
              </td>
              <Shares selected={share} others={baselineShare} />
              <td class="actions">
                <a
                  class="icon-button"
                  href={link('search', { q: withAnywhere(listed, condition), from, to })}
                  title="Show traces"
                  aria-label={`Show traces with ${condition}`}
                >
                  <Icon name="search" />
                </a>
                <IconButton
                  icon="filter"
                  label={`Only traces with ${condition}`}
                  onClick={() => change({ q: withAnywhere(filter, condition) })}
                />
              </td>
            </tr>
          ))}
        </ShareTable>
      )}
      <p class="muted small">
        From a sample of {count(traces, 'failed trace')} and {count(baselineTraces, 'other')}. A value may be
        on the span, or on a request above it.
      </p>
    </div>
  )
}
