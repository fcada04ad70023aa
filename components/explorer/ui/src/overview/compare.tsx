import type { VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { loadCounts } from '../api/figures'
import { instantQuery, storedSpans } from '../api/metrics'
import { readSides } from '../causes/sides'
import { CausesSummary } from '../causes/summary'
import { clock, count, duration, percent } from '../format'
import { Failure, IconButton } from '../parts/common'
import { Icon } from '../parts/icon'
import { useLoad } from '../parts/load'
import { addCondition, metricsQuery, type Condition } from '../query'
import { change, link } from '../route'
import { differences, isMore, type Difference } from './differences'
import { SERVICE, VERSION } from './groups'
import { boxConditions, writeBox, type Box, type Heat } from './heat'
import { about, filterBy, scope } from './scope'
import type { Survey } from './survey'

/** Values of each attribute that the server keeps on each side. */
const VALUES = 50
const SHOWN = 15

/** What is compared, in words. */
function boxText(box: Box, heat: Heat): string {
  const start = (heat.times[0] ?? 0) - heat.step
  const end = heat.times.at(-1) ?? 0
  const long = [
    ...(box.low > 0 ? [`longer than ${duration(box.low)}`] : []),
    ...(box.high > 0 ? [`up to ${duration(box.high)}`] : []),
  ].join(' and ')
  const when =
    box.from <= start && box.to >= end
      ? ''
      : box.to >= end
        ? `since ${clock(box.from * 1000)}`
        : `from ${clock(box.from * 1000)} to ${clock(box.to * 1000)}`
  return [long, when].filter(Boolean).join(', ')
}

function Share({ part, kind }: { part: number | null; kind: 'selected' | 'others' }): VNode {
  return (
    <div
      class={`share share-${kind}`}
      title={part === null ? `Not among the ${VALUES} most frequent values` : undefined}
    >
      <span class="share-bar" style={{ width: `${(part ?? 0) * 100}%` }} />
      <span class="share-text">{part === null ? 'rare' : percent(part)}</span>
    </div>
  )
}

/** A value in words. A version means nothing without the services that have it. */
type Naming = (item: Difference) => string

function Row(props: { item: Difference; box: Box; requests: string; name: Naming }): VNode {
  const { item, box, name } = props
  const condition: Condition = { attribute: item.attribute, operator: '=', value: item.literal }
  const query = [...boxConditions(box), condition].reduce(addCondition, props.requests)
  const same = item.same
    .toSorted((a, b) => Number(b.attribute === VERSION) - Number(a.attribute === VERSION))
    .map((other) => `${other.attribute} = ${name(other)}`)
  const what = `${item.attribute} = ${item.value}`
  return (
    <tr>
      <td>
        <span class="muted">{item.attribute}</span>
        <br />
        {name(item)} {!isMore(item) && <span class="badge">less frequent</span>}
        {same.length === 1 && <p class="muted same">and {same[0]}</p>}
        {same.length > 1 && (
          <details class="muted same">
            <summary>
              and {same[0]}, and {same.length - 1} more
            </summary>
            {same.slice(1).join(', ')}
          </details>
        )}
      </td>
      <td class="shares">
        <Share part={item.selected} kind="selected" />
        <Share part={item.others} kind="others" />
      </td>
      <td class="actions">
        <a
          class="icon-button"
          href={link('search', { q: query, from: String(box.from * 1000), to: String(box.to * 1000) })}
          title="Show traces"
          aria-label={`Show traces with ${what}`}
        >
          <Icon name="search" />
        </a>
        <IconButton icon="filter" label={`Only ${what}`} onClick={() => filterBy(condition)} />
        <IconButton
          icon="close"
          label={`Exclude ${what}`}
          onClick={() => filterBy({ ...condition, operator: '!=' })}
        />
      </td>
    </tr>
  )
}

/** What the spans in the box share, and the others do not. */
export function Compare(props: { survey: Survey; box: Box; heat: Heat; onClose: () => void }): VNode {
  const { survey, box, heat, onClose } = props
  const { range, key, requests, weighted, all } = survey
  const conditions = boxConditions(box)
  const filter = conditions.length === 0 ? '{}' : conditions.reduce(addCondition, '')
  const query = metricsQuery(
    requests,
    '',
    `compare(${filter}, ${VALUES}, ${box.from}000000000, ${box.to}000000000)`,
  )
  const loaded = useLoad(key + query, async (signal) => {
    const within = { start: Math.max(range.start, box.from), end: Math.min(range.end, box.to) }
    const selected = within.start < within.end && conditions.reduce(addCondition, requests)
    const [series, stored, versions] = await Promise.all([
      instantQuery(query, range, signal),
      weighted && selected ? storedSpans(selected, within, signal) : undefined,
      selected ? loadCounts(selected, [SERVICE, VERSION], within, signal) : [],
    ])
    const name: Naming = ({ attribute, value }) => {
      const own = attribute === VERSION ? versions.filter(({ labels }) => labels[VERSION] === value) : []
      const services = own.slice(0, 3).map(({ labels }) => labels[SERVICE])
      if (own.length > services.length) services.push(`and ${own.length - services.length} more`)
      return `${value || '(empty)'}${own.length > 0 ? ` of ${services.join(', ')}` : ''}`
    }
    return { ...differences(series, stored), stored, name }
  })
  const found = loaded.data
  const section = useRef<HTMLElement>(null)
  const loadedOnce = found !== undefined
  useEffect(() => {
    if (loadedOnce) section.current?.scrollIntoView({ block: 'nearest' })
  }, [loadedOnce, query])
  const words = all ? 'span' : 'request'
  const traces = conditions.reduce(addCondition, survey.spans)
  const causes = { ...scope.value.links, box: writeBox(box), spans: all ? 'all' : undefined }
  return (
    <section ref={section} class="card compare" aria-label="Comparison">
      <header>
        <h2>
          {found ? `${about()}${count(Math.round(found.selected), words)} ` : ''}
          {boxText(box, heat)}
          {found ? (
            <span class="muted">
              {' '}
              {found.selected > 0 && `(${percent(found.selected / (found.selected + found.others))}) `}
              compared with the other {about()}
              {Math.round(found.others).toLocaleString('en')}
            </span>
          ) : (
            ''
          )}
        </h2>
        <a class="button" href={link('causes', causes)}>
          Show causes
        </a>
        <a
          class="button"
          href={link('search', { q: traces, from: String(box.from * 1000), to: String(box.to * 1000) })}
        >
          Show these traces
        </a>
        <IconButton icon="close" label="Close the comparison" onClick={onClose} />
      </header>
      <CausesSummary sides={readSides(causes, range)} version={key + query} />
      {loaded.error !== undefined && !loaded.loading && <Failure error={loaded.error} retry={loaded.retry} />}
      {!found && loaded.loading && <p class="muted">Comparing…</p>}
      {found && found.list.length === 0 && (
        <p class="muted">
          {found.selected === 0
            ? 'No spans are in this box.'
            : 'They share nothing that the others do not have as often.'}
        </p>
      )}
      {found && found.list.length > 0 && (
        <div
          class={`scroll ${loaded.loading ? 'stale' : ''}`}
          tabIndex={0}
          role="region"
          aria-label="Differences"
        >
          <table>
            <thead>
              <tr>
                <th>Attribute and value</th>
                <th>
                  <span class="key key-selected" /> of these <span class="key key-others" /> of the others
                </th>
                <th>
                  <span class="hidden">Actions</span>
                </th>
              </tr>
            </thead>
            <tbody>
              {found.list.slice(0, SHOWN).map((item) => (
                <Row
                  key={`${item.attribute} ${item.value}`}
                  item={item}
                  box={box}
                  requests={requests}
                  name={found.name}
                />
              ))}
            </tbody>
          </table>
          <p class="muted small">
            Shares are of the spans that have the attribute.{' '}
            {found.stored !== undefined &&
              `They are estimated from ${count(found.stored, 'stored span')} in the box. `}
            {found.list.length > SHOWN && `${found.list.length - SHOWN} smaller differences are left out.`}
          </p>
        </div>
      )}
    </section>
  )
}

/** Drops the box from the address. */
export const closeCompare = (): void => change({ box: undefined })
