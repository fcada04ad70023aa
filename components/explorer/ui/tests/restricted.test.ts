// Every view for a reader with a label policy, in a tenant whose traces a sampler has thinned out.
import type { Page } from 'playwright-core'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { dist, startBackend } from '../dev/backend.mjs'
import { startFront } from '../dev/front.mjs'
import { id, KIND, send, type Span } from '../dev/otlp.mjs'
import { expectAccessible, MINUTE, span, texts, windowAt } from './fixture'
import { createToken } from './gateway'
import { usePages } from './pages'

const openPage = usePages()
const START = windowAt(0)
const TRACES = 400
/** Of the traces that neither fail nor are slow, the sampler keeps one in this many. */
const WEIGHT = 4
const HIDDEN = /gatekeeper|classified/
const team = (version = '1') => ({ 'service.namespace': 'cart', 'service.version': version })
const traceId = (i: number) => `c${i.toString(16).padStart(31, '0')}`
const spanId = (i: number, n: number) => `0${n}${i.toString(16).padStart(14, '0')}`
const PRODUCER = 40

/**
 * A hidden root calls `cart`, which calls one of two stores under one address, and a hidden service. Every fifth trace is slow
 * and goes to `cold`, where every other one fails; the sampler keeps all of those. The others go to `hot`, and `rv` decides.
 */
function trace(i: number): Span[] {
  const slow = i % 5 === 0
  const failed = i % 10 === 0
  const rv = (Math.floor(i / 5) % WEIGHT === 0 ? 'f' : '1').padEnd(14, '0')
  const part = (n: number, parent: number, more: Partial<Span>): Span =>
    span(START + 1000 + i * 1400, {
      traceId: traceId(i),
      spanId: spanId(i, n),
      ...(parent > 0 && { parentSpanId: spanId(i, parent) }),
      traceState: `ot=rv:${rv}`,
      ms: slow ? 3000 : 10,
      resource: team(),
      ...more,
    })
  const cart = { service: 'cart', resource: team(slow ? '2' : '1') }
  const hidden = { service: 'gatekeeper', kind: KIND.server, resource: {}, attributes: { classified: 'yes' } }
  const error = failed ? { error: `shelf ${i} is empty` } : {}
  return [
    part(1, 0, { ...hidden, name: 'enter' }),
    part(2, 1, { ...cart, name: 'checkout', kind: KIND.server }),
    part(3, 2, {
      ...cart,
      name: 'get',
      kind: KIND.client,
      attributes: { 'server.address': 'store' },
      ...error,
    }),
    part(4, 3, { service: slow ? 'cold' : 'hot', name: 'read', kind: KIND.server }),
    part(5, 2, { ...cart, name: 'publish', kind: KIND.producer }),
    part(6, 5, { ...hidden, name: 'audit', ...(failed && { error: 'classified' }) }),
  ]
}

const consumers = ['packer', 'gatekeeper'].map((service) =>
  span(START + 11 * MINUTE, {
    service,
    name: `${service} consumes`,
    kind: KIND.consumer,
    ms: 3000,
    resource: service === 'packer' ? team() : {},
    links: [
      { traceId: traceId(PRODUCER), spanId: spanId(PRODUCER, 5) },
      { traceId: 'd'.repeat(32), spanId: id(8) },
    ],
  }),
)
const invisible = span(START + 11 * MINUTE, { traceId: 'd'.repeat(32), service: 'gatekeeper', ms: 3000 })

let url = ''
let stop: (() => Promise<void>) | undefined
const tokens = { spans: '', attributes: '' }

beforeAll(async () => {
  const policies = [
    { name: 'slow', type: 'latency', body: { threshold_ms: 2000 } },
    { name: 'floor', type: 'probabilistic', body: { sampling_percentage: 100 / WEIGHT } },
  ]
  const backend = await startBackend({
    config: { gateway: { enabled: true }, adaptive_traces: { decision: { wait: '500ms' }, policies } },
  })
  const front = await startFront({ dist, backend: backend.url })
  url = front.url
  stop = () => {
    front.close()
    return backend.stop()
  }
  const tenant = 'single-tenant'
  const all = await createToken(backend, 'all', {
    scopes: ['traces:read', 'traces:write'],
    realms: [{ tenant }],
  })
  const label_policies = [{ selector: '{ resource.service.namespace = "cart" }' }]
  for (const mode of ['spans', 'attributes'] as const)
    tokens[mode] = await createToken(backend, mode, {
      realms: [{ tenant, label_policies, trace_redaction: mode }],
    })
  const spans = [...Array.from({ length: TRACES }, (_, i) => trace(i)).flat(), ...consumers, invisible]
  await send(backend.receiver, spans, undefined, all)
  const query = new URLSearchParams({
    q: '{} | count_over_time()',
    start: String(START / 1000),
    end: String((START + 20 * MINUTE) / 1000),
  })
  const counted = async () => {
    const answer = await fetch(`${backend.url}/api/metrics/query?${query}`, {
      headers: { authorization: `Bearer ${all}` },
    })
    return ((await answer.json()) as { series?: { value: number }[] }).series?.[0]?.value
  }
  await vi.waitFor(async () => expect(await counted()).toBe(spans.length), { timeout: 40_000, interval: 250 })
})
afterAll(() => stop?.())

async function open(
  view: string,
  params: Record<string, string> = {},
  mode: keyof typeof tokens = 'spans',
): Promise<Page> {
  const query = new URLSearchParams({ from: String(START), to: String(START + 10 * MINUTE), ...params })
  const page = await openPage('icon', {}, url)
  const credential = JSON.stringify({ source: 'token', secret: tokens[mode] })
  await page.evaluate((value) => sessionStorage.setItem('vivace.credential', value), credential)
  await page.goto(`${url}#/${view}?${query}`)
  return page
}

async function expectClean(page: Page): Promise<void> {
  await texts(page.getByRole('alert')).toEqual([])
  expect(await page.content()).not.toMatch(HIDDEN)
}

const rows = (page: Page, name: string) => page.getByRole('region', { name }).locator('tbody tr')

test('the overview estimates the visible traffic, groups it, and compares by weight', async () => {
  const page = await open('overview')
  await texts(page.locator('.state [role=status]')).toEqual([
    '≈ 800 requests to 3 services, ≈ 1.3 per second · ≈ 1,600 spans (640 stored)',
  ])
  await texts(page.locator('.coverage')).toEqual([expect.stringMatching(/only some spans.*are estimates/)])
  await texts(rows(page, 'Endpoints')).toContainEqual(expect.stringMatching(/^checkout cart ≈ 0.67 0 %/))
  await texts(page.getByRole('list', { name: 'Failing operations' })).toEqual(['get cart ≈ 40'])
  await page.getByRole('button', { name: 'Version', exact: true }).click()
  await page.getByRole('button', { name: 'cart 2' }).first().waitFor()
  await expectClean(page)

  const box = [START / 1000, START / 1000 + 600, 2 ** 30, 0].join('-')
  await page.goto(`${page.url()}&box=${box}`)
  await texts(page.locator('.compare h2')).toEqual([
    expect.stringMatching(/^≈ 160 requests longer than 1.07 s.* compared with the other ≈ 640$/),
  ])
  await page.getByText('estimated from 160 stored spans in the box').waitFor()
  await texts(rows(page, 'Differences').first()).toEqual([expect.stringMatching(/cold|version/)])
  await expectClean(page)
  await expectAccessible(page)
})

test('without weights the counts are those of stored spans, and say so', async () => {
  const page = await open('overview', { q: '{} with(extrapolate=false)' })
  await texts(page.locator('.state b')).toEqual(['320 requests'])
  await page.getByText('counts cover stored spans only').waitFor()
})

test('error groups have the visible errors only', async () => {
  const page = await open('errors')
  await texts(page.locator('.error-groups tbody tr')).toEqual([
    expect.stringMatching(/^shelf \* is empty get → store cart ≈ 40 .* ago Who is affected\?$/),
  ])
  await expectClean(page)
})

test('the map splits a call by weight, although half of the stored calls go to the rare callee', async () => {
  const page = await open('map')
  await texts(rows(page, 'Connections')).toEqual([
    expect.stringMatching(/^cart cold 0.13\/s 50 % /),
    expect.stringMatching(/^cart hot 0.53\/s 0 % /),
  ])
  await page.getByText(/Not drawn: ≈\s400 calls.*access policy hides/).waitFor()
  await expectClean(page)
})

test('a search counts stored traces, and pages through them', async () => {
  const page = await open('search', { q: '{ status = error }', limit: '20' })
  await page.getByText('Lists of traces are not weighted').waitFor()
  await page.getByText('root hidden or missing').first().waitFor()
  await page.getByRole('button', { name: 'Show older traces' }).click()
  await texts(page.locator('.result-head b')).toEqual(['The 40 newest'])
  await texts(page.locator('.match-count')).toEqual(['40 stored spans match in the whole range'])
  await page.getByRole('button', { name: 'Show older traces' }).click()
  await texts(page.locator('.result-head b')).toEqual(['40 stored traces'])
  await expectClean(page)
})

test('a trace without its root has links in both directions, to visible spans', async () => {
  const page = await open(`trace/${traceId(PRODUCER)}`, { span: spanId(PRODUCER, 5) })
  await page.getByText('root hidden or missing').waitFor()
  const linking = page.getByRole('region', { name: 'Linked from' }).getByRole('link')
  await texts(linking).toEqual(['packer consumes'])
  await expectClean(page)
  await linking.click()
  await page
    .getByRole('region', { name: 'Links to' })
    .getByRole('link', { name: 'd'.repeat(32) })
    .click()
  await page.getByText('hidden by an access policy').waitFor()
})

test.for(['spans', 'attributes'] as const)(
  'with trace_redaction %s, a slow trace is compared with a fast one',
  async (mode) => {
    const page = await open(`trace/${traceId(PRODUCER)}`, { panel: 'comparison' }, mode)
    await texts(page.locator('.versus-choice option:checked')).toEqual([
      expect.stringMatching(/^typical: 10 ms, 4 spans/),
    ])
    await texts(page.locator('.versus-resources tbody tr')).toContainEqual(
      expect.stringMatching(/service.version.*2.*1/),
    )
    await page.getByRole('table', { name: 'Spans that differ' }).waitFor()
    await expect
      .poll(() => page.getByText('2 hidden spans in outline').count())
      .toBe(mode === 'attributes' ? 1 : 0)
    await expectClean(page)
  },
)
