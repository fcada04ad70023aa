// The service map.
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { fleet } from '../dev/fleet.mjs'
import { id, KIND, type Span } from '../dev/otlp.mjs'
import { expectAccessible, MINUTE, roughTexts, span, texts, useSpans, windowAt } from './fixture'

const SMALL = windowAt(0)
const LARGE = windowAt(1)
const SHARED = windowAt(2)
const RENAMED = windowAt(3)
const MERGED = windowAt(4)
const CELERY = windowAt(5)
const LOCAL = windowAt(6)
const LITERALS = windowAt(7)
const PROXIES = windowAt(8)
const FROZEN = windowAt(9)

/** Each span is the child of the one before. The root is missing, as it is for a reader who may not see its service. */
function chain(start: number, ...parts: Partial<Span>[]): Span[] {
  const traceId = id(16)
  const ids = [id(8), ...parts.map(() => id(8))]
  return parts.map((part, i) =>
    span(start + i, { traceId, parentSpanId: ids[i]!, spanId: ids[i + 1]!, ...part }),
  )
}

const web = { service: 'web', kind: KIND.client }
const api = { service: 'api', kind: KIND.server }
const kafka = { 'messaging.system': 'kafka', 'messaging.destination.name': 'jobs' }

/** A call of `web` while it serves a request. */
const call = (attributes: Span['attributes'] & object, more: Partial<Span> = {}, ...below: Partial<Span>[]) =>
  chain(RENAMED + MINUTE, { ...web, kind: KIND.server }, { ...web, attributes, ...more }, ...below)
const receive = { ...kafka, 'messaging.operation.type': 'receive' }

const mailer = { service: 'mailer', kind: KIND.consumer }
const celery = { 'messaging.destination': 'celery' }

const local = (port: number | string, more: Partial<Span>, ...below: Partial<Span>[]) =>
  chain(
    LOCAL + MINUTE,
    { ...web, attributes: { 'server.address': 'localhost', 'server.port': port }, ...more },
    ...below,
  )

/** A request with one statement. */
function query(start: number, text: string, ms: number, port = 5432): Span[] {
  const root = span(start, { ...api, name: 'GET /' })
  const attributes = {
    'db.system.name': 'postgresql',
    'server.address': 'pg',
    'server.port': port,
    'db.query.text': text,
  }
  const { traceId, spanId: parentSpanId } = root
  return [root, span(start, { traceId, parentSpanId, kind: KIND.client, name: 'SELECT', ms, attributes })]
}

const of = (service: string, kind: number, attributes: Span['attributes'] = {}): Partial<Span> => ({
  service,
  kind,
  attributes,
})
const to = (host: string, more: Span['attributes'] = {}) =>
  of('web', KIND.client, { 'server.address': host, ...more })

const open = useSpans(() => [
  ...[
    [to('gate'), of('gateway', KIND.client, { 'http.url': 'http://gate/' }), of('stock', KIND.server)],
    [to('proxy'), { ...of('proxy', KIND.server), name: 'handler' }, of('catalog', KIND.server)],
    [to('tax'), { ...of('web', KIND.internal), name: 'retry' }, of('taxes', KIND.server)],
    [of('web', KIND.server), of('job', KIND.internal), of('job', KIND.internal)],
    [{ ...to('proxy', { 'http.response.status_code': 404 }), error: '' }, of('proxy', KIND.server)],
  ].flatMap((parts) => chain(PROXIES + MINUTE, ...parts)),
  ...chain(FROZEN - MINUTE, to('10.0.0.7'), of('etcd', KIND.server)),
  ...Array.from({ length: 6 }, () => chain(FROZEN + MINUTE, { ...to('10.0.0.7'), error: 'timeout' })).flat(),
  ...local(8081, {}, api),
  ...local('8081', { name: 'Broker.getConnection' }, api),
  ...local(8081, { error: 'reset' }),
  // Neither a wait for a connection nor an empty name is a peer.
  ...local(8081, { name: 'http.getconn' }),
  ...local(8082, { name: 'http.getconn' }),
  ...chain(LOCAL + MINUTE, { ...web, attributes: { 'peer.service': '' } }),
  ...local(9009, { error: '503', ms: 600 }),
  // A sidecar. As in Zipkin, both sides of the last call have one span ID.
  ...local(15001, { error: '500', ms: 300 }, { ...api, service: 'stock' }),
  ...local(15001, { spanId: 'a'.repeat(16) }, { ...api, service: 'prices', spanId: 'a'.repeat(16) }),
  ...Array.from({ length: 1200 }, (_, i) =>
    query(LITERALS + 1 + i * 490, `SELECT * FROM t1 WHERE id = ${i}`, i % 10 ? 10 : 200),
  ).flat(),
  ...["'a', 'b'", `'" }'`].flatMap((list) =>
    query(LITERALS + 1, `SELECT * FROM "t2" WHERE a IN (${list})`, 30),
  ),
  ...query(LITERALS + 1, 'SELECT $1', 10),
  ...query(LITERALS + 1, 'SELECT other', 10, 5433),
  ...chain(
    CELERY + MINUTE,
    { ...web, kind: KIND.producer, attributes: celery },
    { ...mailer, service: 'audit' },
  ),
  ...chain(
    CELERY + MINUTE,
    { ...web, kind: KIND.producer, attributes: celery },
    { ...mailer, attributes: celery },
  ),
  ...chain(CELERY + MINUTE, { ...web, kind: KIND.producer, name: 'enqueue' }, mailer),
  ...chain(
    CELERY + MINUTE,
    { ...web, attributes: { 'db.system': 'sqlite', 'db.name': 'shop.db' } },
    { ...web, ms: 5, attributes: { 'db.system': 'sqlite' } },
  ),
  span(CELERY + MINUTE, { ...mailer, kind: KIND.client, name: 'ZREM', attributes: { 'db.system': 'redis' } }),
  ...Array.from({ length: 300 }, (_, i) =>
    chain(SMALL + 1000 + i * 1900, { ...web, ...(i % 10 === 0 && { error: 'boom' }) }, api, {
      kind: KIND.client,
      attributes: { 'db.system': 'redis', 'db.name': 'cache' },
    }),
  ).flat(),
  ...chain(
    SMALL + 100,
    { ...web, name: 'rare', ms: 9000, attributes: { tier: 'gold' } },
    { service: '<b>admin</b>', kind: KIND.server },
    { service: '<b>admin</b>', kind: KIND.producer, attributes: kafka },
    { service: 'worker', kind: KIND.consumer, attributes: kafka },
    { service: 'worker', kind: KIND.client, attributes: { 'server.address': 'mail.example' } },
  ),
  ...fleet({ services: 200, from: LARGE, to: LARGE + 10 * MINUTE }),
  ...['a', 'a', 'a', 'b'].flatMap((service) =>
    chain(SHARED + MINUTE, { ...web, traceState: 'ot=th:8' }, { ...api, service, traceState: 'ot=th:8' }),
  ),
  ...chain(SHARED + MINUTE, { ...web, name: 'lost' }),
  ...Array.from({ length: 40 }, (_, i) =>
    chain(MERGED + MINUTE, { ...web, ...(i === 0 && { name: 'export', ms: 9000 }) }, api),
  ).flat(),
  ...call({ 'http.url': 'http://app:8080/a' }, {}, api),
  ...call({ 'http.url': 'http://app:8080/b' }),
  ...call({ 'http.url': 'https://psp.example/pay' }, { error: 'declined' }),
  ...call({ 'peer.service': '', 'net.peer.name': 'mail.example' }),
  ...call({ 'peer.service': 'tax' }),
  ...call({ 'service.peer.name': 'geo' }),
  ...call({ 'net.peer.name': 'users.internal' }, {}, { ...api, service: 'users' }),
  ...call({ 'db.system': 'mysql', 'db.name': 'app', 'server.address': '', 'net.peer.name': 'db-1' }),
  ...call({ 'messaging.system': 'rabbitmq', 'messaging.destination': 'mails' }, { kind: KIND.producer }),
  ...call(receive),
  ...call(receive, { service: 'worker' }, { service: 'worker', kind: KIND.consumer, attributes: kafka }),
])

const rows = (page: Page) => page.getByRole('region', { name: 'Connections' }).locator('tbody tr')

test('edges have the rate, errors and latency of all calls, also in traces without a root', async () => {
  const page = await open('map', SMALL, { node: 'database:redis:cache' })
  await page.getByRole('link', { name: 'Whole map' }).click()
  await roughTexts(rows(page)).toEqual([
    'web api 0.5/s 10 % 10 ms all failed',
    'api cache redis database 0.5/s 0 % 10 ms all',
    'jobs kafka queue worker 0.0017/s 0 % 10 ms all',
    '<b>admin</b> jobs kafka queue 0.0017/s 0 % 10 ms all',
    'web <b>admin</b> 0.0017/s 0 % 9 s all',
    'worker mail.example external 0.0017/s 0 % 10 ms all',
  ])
  await expect
    .poll(() => page.locator('.map-label').allTextContents())
    .toContainEqual(expect.stringMatching(/^0\.5\/s · [\d.]+ ms10 % errors$/))
  await expectAccessible(page)
  await page.getByRole('link', { name: 'failed' }).click()
  await texts(page.locator('.result-head b')).toEqual(['30 traces'])
})

test('the p95 of an edge is that of all its kinds of calls together', async () => {
  const page = await open('map', MERGED)
  await roughTexts(rows(page)).toEqual(['web api 0.067/s 0 % 10 ms all'])
})

test('an edge is wherever parent and child differ in their service, also among many spans', async () => {
  const page = await open('map', PROXIES)
  const edges = [
    'web proxy 0.0033/s 50 % 4xx 10 ms all failed',
    ...['gateway stock', 'proxy catalog', 'web gateway', 'web job', 'web taxes'].map(
      (ends) => `${ends} 0.0017/s 0 % 10 ms all`,
    ),
  ]
  const expectEdges = async (): Promise<void> => {
    await roughTexts(rows(page)).toEqual(edges)
    await texts(page.locator('.map-failing')).toEqual([])
    await rows(page).getByRole('link', { name: 'catalog' }).click()
    const table = (name: string) => page.getByRole('region', { name }).locator('tbody tr')
    await roughTexts(table('Callers')).toEqual(['proxy 0.0017/s 0 % 10 ms all'])
    await table('Callers').getByRole('link', { name: 'proxy' }).click()
    await roughTexts(table('Callees')).toEqual(['catalog 0.0017/s 0 % 10 ms all'])
  }
  await expectEdges()
  const samples = [{ timestampMs: String(PROXIES + MINUTE), value: 5e5 }]
  await page.route(
    (url) => url.searchParams.get('q')?.startsWith('{} | count_over_time() with') ?? false,
    (route) => route.fulfill({ json: { series: [{ samples }] } }),
  )
  await page.evaluate((hash) => (location.hash = hash), `#/map?from=${PROXIES}&to=${PROXIES + 10 * MINUTE}`)
  await expectEdges()
})

test('an address that a service has answered before the range is that service', async () => {
  const page = await open('map', FROZEN)
  await roughTexts(rows(page)).toEqual(['web etcd 0.01/s 100 % 10 ms all failed'])
})

test('the map fits a narrow window, and zooms', async () => {
  const page = await open('map', SMALL)
  await page.setViewportSize({ width: 420, height: 740 })
  const overflow = () => page.locator('.map').evaluate((frame) => frame.scrollWidth - frame.clientWidth)
  await expect.poll(overflow).toBe(0)
  await page.getByRole('button', { name: 'Zoom in' }).click()
  await expect.poll(overflow).toBeGreaterThan(100)
  await expect.poll(() => page.locator('.map').evaluate((frame) => frame.scrollLeft)).toBeGreaterThan(50)
  await page.getByRole('button', { name: 'Fit' }).click()
  await expect.poll(overflow).toBe(0)
})

test('a filter leaves the whole traces that match it', async () => {
  const page = await open('map', SMALL, { q: '{ span.tier = "gold" }' })
  await texts(rows(page)).toHaveLength(4)
  await texts(page.locator('.map-head h2')).toEqual(['3 services, 1 queue, 1 external peer'])
})

test('calls of one name are divided between their services by weight', async () => {
  const page = await open('map', SHARED, { q: '{} with(extrapolate=true)' })
  await roughTexts(rows(page)).toEqual(['web a 0.01/s 0 % 10 ms all', 'web b 0.0033/s 0 % 10 ms all'])
  await page.getByText(/Not drawn: ≈\s1 call with an unknown target/).waitFor()
})

test('targets are found under old and new attribute names, and in URLs', async () => {
  const page = await open('map', RENAMED)
  const expected = [
    'web psp.example external ≈ 0.0017/s ≈ 100 % ≈ 10 ms all failed',
    'web api ≈ 0.0033/s ≈ 0 % ≈ 10 ms all',
    ...[
      'web mail.example external',
      'web tax external',
      'web geo external',
      'web users',
      'web worker',
      'web db-1 mysql database',
      'web mails rabbitmq queue',
      'jobs kafka queue web',
      'jobs kafka queue worker',
    ].map((edge) => `${edge} 0.0017/s 0 % 10 ms all`),
  ]
  await roughTexts(rows(page)).toEqual(expect.arrayContaining(expected))
  await expect.poll(() => rows(page).count()).toBe(expected.length)
  const filtered = await open('map', RENAMED, { q: '{ status = error }' })
  await roughTexts(rows(filtered)).toEqual([expected[0]])
})

test('each port of a host is a peer, and services behind one port have their own figures', async () => {
  const page = await open('map', LOCAL)
  const callees = [
    'localhost:9009 external 0.0017/s 100 % 600 ms all failed',
    'stock 0.0017/s 100 % 300 ms all failed',
    'api 0.005/s 33.3 % 10 ms all failed',
    'prices 0.0017/s 0 % 10 ms all',
  ]
  const table = (name: string) => page.getByRole('region', { name }).locator('tbody tr')
  await roughTexts(rows(page)).toEqual(callees.map((edge) => `web ${edge}`))
  await rows(page).getByRole('link', { name: 'api' }).click()
  await roughTexts(table('Callers')).toEqual(['web 0.005/s 33.3 % 10 ms all failed'])
  await table('Callers').getByRole('link', { name: 'web' }).click()
  await roughTexts(table('Callees')).toEqual(callees)
  await table('Callees').getByRole('link', { name: 'stock' }).click()
  await roughTexts(table('Callers')).toEqual(['web 0.0017/s 100 % 300 ms all failed'])
  await table('Callers').getByRole('link', { name: 'failed' }).click()
  await texts(page.locator('.result-head b')).toEqual(['1 trace'])
})

test('a database is found without its port, and its statements are grouped without literals', async () => {
  const page = await open('map', LITERALS, { node: 'database:postgresql:pg' })
  await texts(page.locator('.map-head h2')).toEqual(['pg:5432'])
  await roughTexts(page.locator('.groups tbody tr')).toEqual([
    expect.stringMatching(
      /^SELECT \* FROM t1 WHERE id = \? api GET .* 1,200 \S+ 0 10 ms 200 ms 200 ms 30 s$/,
    ),
    expect.stringMatching(
      /^SELECT \* FROM "t2" WHERE a IN \(\?\) api GET .* 2 \S+ 0 30 ms 30 ms 30 ms 60 ms$/,
    ),
    expect.stringMatching(/^SELECT \$1 api GET .* 1 \S+ 0 10 ms/),
  ])
  await texts(page.locator('.notice')).toEqual([])
  await page.getByRole('link', { name: 'FROM t1' }).click()
  await texts(page.locator('.result-head :is(b, .match-count)')).toEqual([
    'The 50 newest',
    '1,200 spans match in the whole range',
  ])
})

test('of a range with very many spans the newest part is read, and the rest on request', async () => {
  const page = await open('map', SMALL)
  await texts(rows(page)).toHaveLength(6)
  const samples = [1, 9].map((minute) => ({ timestampMs: String(SMALL + minute * MINUTE), value: 1e9 }))
  await page.route(
    (url) => url.searchParams.get('q')?.startsWith('{} | count_over_time() with') ?? false,
    (route) => route.fulfill({ json: { series: [{ samples }] } }),
  )
  await page.getByRole('button', { name: 'Refresh' }).click()
  await texts(rows(page)).toHaveLength(2)
  await page.getByRole('button', { name: 'Read the whole range' }).click()
  await texts(rows(page)).toHaveLength(6)
  await texts(page.locator('.notice')).toEqual([])
})

test('of 200 services the failing one is drawn, and any other is found by name', async () => {
  const page = await open('map', LARGE)
  await texts(page.locator('.map-head h2')).toEqual([
    expect.stringMatching(/^200 services, 20 databases Showing \d+ of 417 connections/),
  ])
  await expect.poll(() => page.locator('.map-node').count()).toBeLessThanOrEqual(24)
  await expect.poll(() => page.locator('.map-failing .map-name').allTextContents()).toEqual(['shipping-198'])
  await page.getByRole('combobox', { name: 'Find on the map' }).fill('billing-140')
  await page.keyboard.press('Enter')
  await texts(rows(page)).toHaveLength(3)
  await page.getByRole('region', { name: 'Service map' }).getByRole('link', { name: /^auth/ }).press('Enter')
  await texts(page.locator('.map-head h2')).toEqual([expect.stringMatching(/^auth Showing 12 of 199/)])
  await page.getByRole('link', { name: 'Service page' }).click()
  await texts(page.getByRole('region', { name: 'Callers' }).locator('tbody tr')).toHaveLength(25)

  await page.getByRole('link', { name: 'Overview' }).click()
  const services = page.getByRole('region', { name: 'Services' }).getByRole('link')
  await texts(services.first()).toEqual(['shipping-198'])
  await texts(services).toHaveLength(8)
  await page.getByRole('searchbox', { name: 'Find a service' }).fill('billing-14')
  await texts(services).toEqual(['billing-14', 'billing-140', 'billing-147'])
})

test('a producer with a consumer is a queue, and queries that are reported twice are named', async () => {
  const page = await open('map', CELERY)
  await roughTexts(rows(page).filter({ hasText: 'queue' })).toEqual([
    'web celery queue 0.0033/s 0 % 10 ms all',
    'celery queue audit 0.0017/s 0 % 10 ms all',
    'celery queue mailer 0.0017/s 0 % 10 ms all',
    'enqueue queue mailer 0.0017/s 0 % 10 ms all',
    'web enqueue queue 0.0017/s 0 % 10 ms all',
  ])
  await page.getByText('Queries of web to sqlite are counted twice').waitFor()
})

test('a database command without a parent is no request', async () => {
  const page = await open('overview', CELERY)
  const endpoints = page.getByRole('region', { name: 'Endpoints' }).locator('tbody tr')
  await texts(endpoints).toEqual(Array(2).fill(expect.not.stringContaining('ZREM')))
})
