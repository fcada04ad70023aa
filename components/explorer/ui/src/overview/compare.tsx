import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { loadCounts } from '../api/figures'
import { instantQuery, storedSpans, type Value } from '../api/metrics'
import { readSides } from '../causes/sides'
import { CausesSummary } from '../causes/summary'
import { clock, count, duration, percent } from '../format'
import { Failure, IconButton, Toggle } from '../parts/common'
import { useLoad } from '../parts/load'
import { ShareTable } from '../parts/share-table'
import { addCondition, metricsQuery } from '../query'
import { link, route } from '../route'
import { HANDLERS } from '../semconv/conditions'
import { below, compareBelow } from './below'
import { DifferenceRow, type Naming } from './difference-row'
import { differences } from './differences'
import { SERVICE, VERSION } from './groups'
import { boxConditions, writeBox, type Box, type Heat } from './heat'
import { countReplicas, oddReplicas } from './replicas'
import { about, scope } from './scope'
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
  const within = { start: Math.max(range.start, box.from), end: Math.min(range.end, box.to) }
  const inBox = conditions.reduce(addCondition, requests)
  const [belowBox, belowAll] = within.start < within.end ? [below(inBox), below(requests)] : []
  const wantsBelow = useSignal(false)
  const compare = async (signal: AbortSignal, spans: string, counting: Promise<Value[]>) => {
    const selected = within.start < within.end && spans
    const [series, stored, versions] = await Promise.all([
      counting,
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
  }
  const own = useLoad(key + query, (signal) => compare(signal, inBox, instantQuery(query, range, signal)))
  // These queries relate spans, so they wait for a click.
  const isBelow = wantsBelow.value && belowBox !== undefined && belowAll !== undefined
  const deeper = useLoad(isBelow ? key + query : null, async (signal) => {
    const [some = '', every = ''] = [belowBox, belowAll]
    const [spans, ofBox, ofAll] = await Promise.all([
      compare(signal, some, compareBelow({ some: [some, within], all: [every, range] }, VALUES, signal)),
      countReplicas(below(inBox, HANDLERS) ?? '', within, signal),
      countReplicas(below(requests, HANDLERS) ?? '', range, signal),
    ])
    const replicas = oddReplicas(ofBox, ofAll)
    const rest = spans.list.filter((item) =>
      replicas.every(({ attribute, value }) => attribute !== item.attribute || value !== item.value),
    )
    const name: Naming = (item) =>
      'service' in item ? `${item.value}, among the requests of ${item.service}` : spans.name(item)
    return { ...spans, list: [...replicas, ...rest], name }
  })
  const loaded = isBelow ? deeper : own
  const [totals, found] = [own.data, loaded.data]
  const section = useRef<HTMLElement>(null)
  const loadedOnce = totals !== undefined
  useEffect(() => {
    if (loadedOnce) section.current?.scrollIntoView({ block: 'nearest' })
  }, [loadedOnce, query])
  const words = all ? 'span' : 'request'
  const traces = conditions.reduce(addCondition, survey.spans)
  const time = { from: String(box.from * 1000), to: String(box.to * 1000) }
  const causes = {
    ...scope.value.links,
    box: writeBox(box),
    spans: all ? 'all' : route.value.params['spans'],
  }
  return (
    <section ref={section} class="card compare" aria-label="Comparison">
      <header>
        <h2>
          {totals ? `${about()}${count(Math.round(totals.selected), words)} ` : ''}
          {boxText(box, heat)}
          {totals ? (
            <span class="muted">
              {' '}
              {totals.selected > 0 && `(${percent(totals.selected / (totals.selected + totals.others))}) `}
              compared with the other {about()}
              {Math.round(totals.others).toLocaleString('en')}
            </span>
          ) : (
            ''
          )}
        </h2>
        <a class="button" href={link('causes', causes)}>
          Show causes
        </a>
        <a class="button" href={link('search', { q: traces, ...time })}>
          Show these traces
        </a>
        <IconButton icon="close" label="Close the comparison" onClick={onClose} />
      </header>
      <CausesSummary sides={readSides(causes, range)} version={key + query} />
      {belowBox && (
        <div class="row-of-buttons" role="group" aria-label="Attributes of">
          <span class="muted">Attributes of</span>
          <Toggle on={!isBelow} onChange={() => (wantsBelow.value = false)}>
            These {words}s
          </Toggle>
          <Toggle on={isBelow} onChange={() => (wantsBelow.value = true)}>
            The spans below them
          </Toggle>
        </div>
      )}
      {loaded.error !== undefined && !loaded.loading && <Failure error={loaded.error} retry={loaded.retry} />}
      {!found && loaded.loading && <p class="muted">Comparing…</p>}
      {found && found.list.length === 0 && (
        <p class="muted">
          {found.selected === 0
            ? `No spans are ${isBelow ? 'below those ' : ''}in this box.`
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
          <ShareTable>
            {found.list.slice(0, SHOWN).map((item, i) => (
              <DifferenceRow
                key={`${i} ${item.attribute} ${item.value}`}
                item={item}
                selected={{ q: inBox, ...time }}
                isBelow={isBelow}
                name={found.name}
              />
            ))}
          </ShareTable>
          <p class="muted small">
            Shares are of the spans that have the attribute.{' '}
            {found.stored !== undefined &&
              `They are estimated from ${count(found.stored, 'stored span')} ${isBelow ? 'below' : 'in'} the box. `}
            {found.list.length > SHOWN && `${found.list.length - SHOWN} smaller differences are left out.`}
          </p>
        </div>
      )}
    </section>
  )
}
