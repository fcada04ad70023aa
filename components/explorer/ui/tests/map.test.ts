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

const open = useSpans(() => [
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
  // Older than the newest traces of its slice of the range: only a search by name finds it.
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
    chain(SHARED + MINUTE, { ...web, traceState: 'ot=th:8' }, { ...api, service }),
  ),
  ...chain(SHARED + MINUTE, { ...web, name: 'lost' }),
  ...Array.from({ length: 40 }, (_, i) =>
    chain(MERGED + MINUTE, { ...web, ...(i === 0 && { name: 'export', ms: 9000 }) }, api),
  ).flat(),
  ...call({ 'http.url': 'http://api:8080/a' }, {}, api),
  ...call({ 'http.url': 'http://api:8080/b' }),
  ...call({ 'http.url': 'https://psp.example/pay' }, { error: 'declined' }),
  ...call({ 'net.peer.name': 'mail.example' }),
  ...call({ 'service.peer.name': 'geo' }),
  ...call({ 'net.peer.name': 'users.internal' }, {}, { ...api, service: 'users' }),
  ...call({ 'db.system': 'mysql', 'db.name': 'app', 'net.peer.name': 'db-1' }),
  ...call({ 'messaging.system': 'rabbitmq', 'messaging.destination': 'mails' }, { kind: KIND.producer }),
  ...call(receive),
  ...call(receive, { service: 'worker' }, { service: 'worker', kind: KIND.consumer, attributes: kafka }),
])

const rows = (page: Page) => page.getByRole('region', { name: 'Connections' }).locator('tbody tr')

test('edges have the rate, errors and latency of all calls, also in traces without a root', async () => {
  const page = await open('map', SMALL)
  await roughTexts(rows(page)).toEqual([
    'web api 0.5/s 10 % 10 ms all failed',
    'api cache redis database 0.5/s 0 % 10 ms all',
    'jobs kafka queue worker 0.0017/s 0 % 10 ms all',
    '<b>admin</b> jobs kafka queue 0.0017/s 0 % 10 ms all',
    'web <b>admin</b> 0.0017/s 0 % 9 s all',
    'worker mail.example external 0.0017/s 0 % 10 ms all',
  ])
  await texts(page.getByText(/comes from a sample of \d+ traces/)).toHaveLength(1)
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

test('a filter leaves the whole traces that match it', async () => {
  const page = await open('map', SMALL, { q: '{ span.tier = "gold" }' })
  await texts(rows(page)).toHaveLength(4)
  await texts(page.locator('.map-head h2')).toEqual(['3 services, 1 queue, 1 external peer'])
})

test('weighted calls that a sample splits between services are marked', async () => {
  const page = await open('map', SHARED, { q: '{} with(extrapolate=true)' })
  await roughTexts(rows(page)).toEqual(['web a ≈ 0.01/s 0 % 10 ms all', 'web b ≈ 0.0033/s 0 % 10 ms all'])
  await page.getByText(/Not drawn: ≈\s1 call with an unknown target/).waitFor()
})

test('targets are found under old and new attribute names, and in URLs', async () => {
  const page = await open('map', RENAMED)
  const expected = [
    'web psp.example external ≈ 0.0017/s 100 % 10 ms all failed',
    'web api ≈ 0.0033/s 0 % 10 ms all',
    ...[
      'web mail.example external',
      'web geo external',
      'web users',
      'web db-1 mysql database',
      'web mails rabbitmq queue',
      'jobs kafka queue web',
      'jobs kafka queue worker',
    ].map((edge) => `${edge} 0.0017/s 0 % 10 ms all`),
  ]
  await roughTexts(rows(page)).toEqual(expect.arrayContaining(expected))
  await expect.poll(() => rows(page).count()).toBe(expected.length)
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
    'celery queue mailer 0.0017/s 0 % 10 ms all',
    'enqueue queue mailer ≈ 0.0017/s 0 % 10 ms all',
    'web celery queue 0.0017/s 0 % 10 ms all',
    'web enqueue queue 0.0017/s 0 % 10 ms all',
  ])
  await page.getByText('Queries of web to sqlite are counted twice').waitFor()
})

test('a database command without a parent is no request', async () => {
  const page = await open('overview', CELERY)
  const endpoints = page.getByRole('region', { name: 'Endpoints' }).locator('tbody tr')
  await texts(endpoints).toEqual([expect.not.stringContaining('ZREM')])
})
