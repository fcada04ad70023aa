// The first trace, requests, the page of a service, typed filters, grouped charts, metrics queries and partial results.
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { id, KIND, type Span } from '../dev/otlp.mjs'
import { expectAccessible, MINUTE, roughTexts, span, texts, useSpans, windowAt } from './fixture'

const ROLLBACK = windowAt(3)
const WEIGHTED = windowAt(4)
const SHOP = windowAt(5)

/** Two requests a second. Version 2 of `api` runs from minute 3 to minute 6, and fails. */
const rollback = () =>
  Array.from({ length: 1200 }, (_, i) => {
    const bad = i % 2 === 0 && i >= 360 && i < 720
    return span(ROLLBACK + 100 + i * 500, {
      service: i % 2 === 0 ? 'api' : 'web',
      kind: KIND.server,
      ms: bad ? 3000 : 10,
      resource: { 'service.version': bad ? '2' : '1' },
      attributes: { user: `u${i}`, tier: i % 3 === 0 ? 'gold' : 'free', shard: String(i % 2) },
      ...(bad && { error: 'boom' }),
    })
  }).concat(span(ROLLBACK + MINUTE, { kind: KIND.server, ms: 1500, resource: { 'service.version': '1' } }))

/**
 * Every 2 s, `unknown_service:node` calls `a/b`, which asks its database ten times and sends `mail` a message. Every tenth request
 * fails in all its spans. `mail` runs for one minute only, `cron` has roots of other kinds, and `lib` no requests.
 */
const shop = (): Span[] =>
  Array.from({ length: 300 }, (_, i) => {
    const [traceId, start] = [id(16), SHOP + 1000 + i * 2000]
    const child = (parent: Span | null, service: string, kind: number, more: Partial<Span> = {}): Span =>
      span(start, { traceId, service, kind, ...(parent && { parentSpanId: parent.spanId }), ...more })
    const failure = i % 10 === 0 ? { error: '' } : {}
    const root = child(null, 'unknown_service:node', KIND.server, {
      ...failure,
      attributes: { 'http.status_code': 502 },
    })
    const call = child(root, root.service, KIND.client, { ...failure, name: 'GET' })
    const resource = { 'service.version': i < 150 ? '1.0' : '1.1' }
    const served = child(call, 'a/b', KIND.server, {
      name: 'GET /items',
      resource,
      ...(i % 20 === 0 && { error: 'deadlock' }),
      ...(i % 20 === 10 && { error: 'timeout' }),
    })
    const query = { resource, attributes: { 'db.system': 'sqlite' } }
    return [
      root,
      call,
      served,
      ...Array.from({ length: 10 }, () => child(served, 'a/b', KIND.client, query)),
      child(served, 'lib', KIND.internal),
      ...(i >= 270 ? [child(served, 'mail', KIND.consumer)] : []),
      ...(i % 50 === 0
        ? [span(start, { service: 'cron', kind: i === 0 ? KIND.client : KIND.internal })]
        : []),
    ]
  }).flat()

const STOPS = windowAt(6)

/** For the last three minutes, `web` has a new endpoint, three services are silent, and `ads` is not called. */
const stops = (): Span[] =>
  Array.from({ length: 300 }, (_, i) => {
    const [start, isLate] = [STOPS + 1000 + i * 2000, i >= 210]
    const root = span(start, {
      service: 'web',
      name: isLate && i % 2 ? 'GET /export' : 'GET /',
      kind: KIND.server,
    })
    const child = (
      { traceId, spanId }: Span,
      service: string,
      name: string,
      kind: number,
      attributes = {},
    ): Span =>
      span(start, {
        traceId,
        parentSpanId: spanId,
        service,
        name,
        kind,
        attributes,
        resource: { 'service.instance.id': `${service}-${i % 2}` },
      })
    const queue = { 'messaging.destination.name': 'orders' }
    const database = { 'db.system.name': 'postgresql', 'server.address': 'localhost', 'db.namespace': 'shop' }
    const sent = child(root, 'web', 'send', KIND.producer, queue)
    const call = child(root, 'web', 'GET', KIND.client, { 'server.address': 'stock' })
    const ads = child(root, 'web', 'GET', KIND.client, { 'server.address': 'ads' })
    const early = [
      child(sent, 'notifier', 'process', KIND.consumer),
      span(start, { service: 'linked', kind: KIND.consumer, attributes: queue }),
      child(call, 'stock', 'GET', KIND.server),
    ]
    return [
      root,
      sent,
      call,
      ...['SELECT', 'pg-pool.connect'].map((name) => child(root, 'web', name, KIND.client, database)),
      span(start, { service: 'notifier', name: 'tcp.connect' }),
      ...(isLate ? [] : early),
      ...(i < 200 ? [ads, child(ads, 'ads', 'GET', KIND.server)] : []),
    ]
  }).flat()

const open = useSpans(() => [
  ...stops(),
  ...shop(),
  span(Date.now() - 1000, { name: 'first', ms: 9000 }),
  ...rollback(),
  // Each stands for 4/3 spans.
  ...[1, 2].map((n) => span(WEIGHTED + n * MINUTE, { traceState: 'ot=th:4', error: 'boom' })),
])

const legend = (page: Page, title: string) =>
  page.getByRole('list', { name: title, exact: true }).locator('.legend-name')

test('one internal span of 9 s is on the first page, with its true duration', async () => {
  const page = await open('overview', null)
  await texts(page.locator('.state [role=status]')).toEqual(['1 request to 1 service · 1 span'])
  await roughTexts(page.getByRole('list', { name: 'Duration' }).locator('b')).toEqual(['9 s', '9 s', '9 s'])
  await roughTexts(page.getByRole('region', { name: 'Endpoints' }).locator('td:nth-child(4)')).toEqual([
    '9 s',
  ])
  await page.getByRole('list', { name: 'Newest traces' }).getByRole('link', { name: 'first' }).click()
  await page.getByRole('treegrid').waitFor()
})

test('each service has the rate, errors and duration of its requests, and a page', async () => {
  const page = await open('overview', SHOP)
  const rows = (name: string) => page.getByRole('region', { name }).locator('tbody tr')
  await texts(page.locator('.state b')).toEqual(['636 requests'])
  await roughTexts(rows('Services')).toEqual([
    'a/b 0.5 10 % 10 ms 10 ms',
    'unknown_service:node 0.5 10 % 10 ms 10 ms',
    expect.stringMatching(/^mail since .* 0.51? 0 % 10 ms 10 ms$/),
    'cron 0.01 0 % 10 ms 10 ms',
    'lib spans, but no requests',
  ])
  await texts(page.getByRole('list', { name: 'Errors per second' }).locator('b')).toEqual(['0.05', '0.05'])
  await texts(page.locator('.notice')).toEqual([
    expect.stringMatching(/^unknown_service:node.*OTEL_SERVICE_NAME/),
  ])

  await texts(page.getByRole('list', { name: 'Failing operations' }).locator('li')).toEqual([
    'GET /items a/b 30',
    expect.stringMatching(/ · passed on 30$/),
    expect.stringMatching(/ · passed on 30$/),
  ])

  await rows('Services').getByRole('link', { name: 'a/b' }).click()
  await roughTexts(rows('Versions')).toEqual([
    expect.stringMatching(/^1.0 until .* 0.5 10 % 10 ms 10 ms$/),
    expect.stringMatching(/^1.1 since .* 0.5 10 % 10 ms 10 ms$/),
  ])
  await roughTexts(rows('Endpoints')).toEqual(['GET /items 0.5 10 % 10 ms slow traces causes'])
  await roughTexts(rows('Callers')).toEqual(['unknown_service:node 0.5/s 10 % 10 ms all failed'])
  await roughTexts(rows('Callees')).toEqual([
    'sqlite database 5/s 0 % 10 ms all',
    'lib 0.5/s 0 % 10 ms all',
    expect.stringMatching(/^mail /),
  ])
  // The call without a target is another service's.
  await texts(page.getByText(/^Connections show/)).toEqual([expect.not.stringContaining('unknown target')])
  await page.getByRole('button', { name: 'Rates and durations of all spans' }).click()
  await texts(page.locator('.state b')).toEqual(['3,300 spans'])
  await expectAccessible(page)

  await page.getByRole('navigation').getByRole('link', { name: 'Errors' }).click()
  await texts(page.locator('.error-message')).toEqual([
    'deadlock a/b',
    'timeout a/b',
    'GET (no message) unknown_service:node passes on the error of a span below it',
    'work HTTP 502 unknown_service:node passes on the error of a span below it',
  ])
})

test('charts cover the time that has data, and stay when the server is gone', async () => {
  const page = await open('overview', null, { from: '24h', q: '{ resource.service.name = "mail" }' })
  await texts(page.locator('.state [role=status]')).toEqual([
    expect.stringMatching(/^30 requests to 1 service, 0.51? per second/),
  ])
  await texts(page.locator('.notice')).toEqual([
    expect.stringContaining('rates and charts cover the time that has data'),
  ])
  // A minute has labels with seconds.
  await texts(page.locator('.heat-times span').first()).toEqual([expect.stringMatching(/^\d+:\d+:\d+$/)])
  await page.getByRole('button', { name: 'Show the whole range' }).click()
  await texts(page.locator('.heat-times span').first()).toEqual([expect.stringMatching(/^\d+:00$/)])

  for (const [view, result] of [
    ['Overview', '.heat-area'],
    ['Search', '.results'],
    ['Map', '.map-node'],
  ] as const) {
    await page.unrouteAll()
    await page.getByRole('navigation').getByRole('link', { name: view }).click()
    await page.locator(result).first().waitFor()
    await texts(page.locator('.stale')).toEqual([])
    await page.route('**/api/**', (route) => route.abort())
    await page.getByRole('button', { name: 'Refresh' }).click()
    await page.getByText(/^The results below are from \d/).waitFor()
    await page.locator(`.stale ${result}`).first().waitFor()
  }
  // They are no answer to another filter.
  await page.getByRole('button', { name: /^Remove resource/ }).click()
  await texts(page.locator('.map-node')).toEqual([])
  await page.getByRole('alert').waitFor()
})

test('two clicks show that only one version fails', async () => {
  const page = await open('overview', ROLLBACK)
  await page.getByRole('list', { name: 'Errors per second' }).getByRole('button', { name: /^api/ }).click()
  await page.locator('.filter').waitFor()
  await page.getByRole('button', { name: 'Version', exact: true }).click()
  await texts(legend(page, 'Requests per second')).toEqual(['api 1', 'api 2'])
  await texts(legend(page, 'Errors per second')).toEqual(['api 2'])
  await texts(page.getByRole('list', { name: 'Error ratio' }).locator('li')).toEqual([
    'api 2 100 %',
    'api 1 0 %',
  ])
  await texts(legend(page, 'Duration p95')).toEqual(['api 2', 'api 1'])
  await expectAccessible(page)
})

test('charts are grouped by any attribute, and by the top values of one that has many', async () => {
  const page = await open('overview', ROLLBACK)
  const input = page.getByRole('combobox', { name: 'Group by an attribute' })
  await input.fill('tier')
  await input.press('Enter')
  await texts(legend(page, 'Requests per second')).toEqual(['free', 'gold'])
  await page.getByText('Requests without span.tier are not shown').waitFor()
  await input.fill('user')
  await input.press('Enter')
  await texts(page.getByText(/of more than 50 groups/)).toHaveLength(4)
  await input.fill('nonesuch')
  await input.press('Enter')
  await texts(page.getByRole('alert')).toEqual([expect.stringContaining('"nonesuch"')])
})

test('a box of the heat map becomes a readable duration', async () => {
  const box = [ROLLBACK / 1000, ROLLBACK / 1000 + 600, 2 ** 30, 0].join('-')
  const page = await open('overview', ROLLBACK, { box })
  await page.getByRole('region', { name: 'Differences' }).getByText('2 of api').waitFor()
  await page.getByRole('link', { name: 'Show these traces' }).click()
  await texts(page.locator('.filter')).toEqual(['duration > 1.07s'])

  await page.goto(page.url().replace(/#.*/, `#/overview?from=${ROLLBACK}&to=${ROLLBACK + 10 * MINUTE}`))
  await page.getByText('The slowest band has 15 %').waitFor()
  await page.getByRole('button', { name: 'Slowest 5 %' }).click()
  await texts(page.locator('.compare h2')).toEqual([
    expect.stringMatching(/^180 requests longer than 2.15 s \(15 %\)/),
  ])
})

test('the filter takes conditions and service names, and says what it does not understand', async () => {
  const page = await open('search', ROLLBACK)
  const type = async (text: string, name = 'Add a filter: key') => {
    await page.getByRole('combobox', { name }).fill(text)
    await page.keyboard.press('Enter')
  }
  await type('duration > 2')
  await texts(page.getByRole('alert')).toEqual([expect.stringContaining('unit')])
  await type('duration > 2s tier=gold shard=0')
  await texts(page.locator('.filter')).toHaveLength(3)
  await type('api')
  await texts(page.locator('.filter')).toHaveLength(4)
  await type('span.user')
  await type('!= u360', 'Value of span.user')
  await texts(page.locator('.filter')).toEqual([
    'duration > 2s',
    'span.tier = "gold"',
    'span.shard = "0"',
    'resource.service.name = "api"',
    'span.user != "u360"',
  ])
  await page.locator('.results .root').first().waitFor()
})

test('the query box takes a condition without braces', async () => {
  const page = await open('search', ROLLBACK)
  await page.locator('.cm-content').fill('user=u7')
  await page.getByRole('button', { name: 'Search', exact: true }).click()
  await texts(page.locator('.filter')).toEqual(['span.user = "u7"'])
  await texts(page.locator('.result-head b')).toEqual(['1 trace'])
})

test('a parse error is about the query as it was typed, in every view', async () => {
  const page = await open('search', ROLLBACK, { q: '{ .foo = "x"' })
  for (const view of ['Search', 'Overview', 'Errors', 'Map']) {
    await page.getByRole('navigation').getByRole('link', { name: view }).click()
    await page.locator('nav [aria-current]', { hasText: view }).waitFor()
    await texts(page.getByRole('alert')).toEqual([expect.stringMatching(/^[^|]*the query ends here[^|]*$/)])
  }
})

test('a typed metrics query is drawn', async () => {
  const q =
    '({ status = error } | rate() by(resource.service.name)) / ({} | rate() by(resource.service.name))'
  const page = await open('search', ROLLBACK, { q, limit: '5' })
  await texts(page.getByRole('list', { name: 'Metrics query' })).toEqual([
    expect.stringMatching(/^service.name=api 0\.\d+$/),
  ])
  await page.locator('.results').waitFor()
  await page.locator('.cm-content').waitFor()
  await expectAccessible(page)
})

test('partial metrics and searches say so, until they are replaced', async () => {
  const page = await open('search', ROLLBACK, { q: '{} | rate() by(span.user)', limit: '5' })
  const notice = page.locator('.notice')
  await texts(notice).toEqual([expect.stringMatching(/^Partial results: .*series limit/)])
  await page.locator('.results').waitFor()
  await page.route('**/api/search?*', (route) =>
    route.fulfill({ json: { traces: [], status: 'PARTIAL', message: 'partition 3 is unavailable' } }),
  )
  await page.getByRole('button', { name: 'Remove the query' }).click()
  await texts(notice).toEqual(['Partial results: partition 3 is unavailable'])
  await page.unroute('**/api/search?*')
  await page.getByRole('button', { name: 'Refresh' }).click()
  await texts(notice).toEqual([])
})

test('sampling weights count, and counts are rounded', async () => {
  const page = await open('overview', WEIGHTED, { q: '{} with(extrapolate=true)' })
  await texts(page.locator('.state [role=status]')).toEqual([
    '≈ 3 requests to 1 service, 100 % failed · ≈ 3 spans (2 stored)',
  ])
  await texts(page.getByRole('list', { name: 'Failing operations' }).locator('b')).toEqual(['≈ 3'])
  await page.getByRole('link', { name: 'Group by message' }).click()
  await texts(page.locator('[data-label=Count]')).toEqual(['≈ 3'])
})

test('new endpoints and silent services are marked, and a service lists its instances', async () => {
  const page = await open('overview', STOPS)
  const rows = (name: string) => page.getByRole('region', { name }).locator('td:first-child')
  await texts(page.locator('.notice', { hasText: 'still sent by web' }).getByRole('link')).toEqual([
    'linked',
    'notifier',
    'stock',
  ])
  await texts(rows('Services').locator('.badge')).toHaveLength(3)
  await texts(rows('Endpoints').filter({ hasText: /new|connect/ })).toEqual([
    expect.stringMatching(/^GET \/export web new since/),
  ])
  await rows('Services').getByRole('link', { name: 'stock' }).click()
  await texts(rows('Instances')).toEqual(['stock-0', 'stock-1'])
  await page.getByText('still sent by web').waitFor()
  await expectAccessible(page)
})

test('a cause leads to its database, where waits for a connection are no calls', async () => {
  const page = await open('map', STOPS, { node: 'peer:postgresql localhost' })
  const region = (name: string) => page.getByRole('region', { name })
  await texts(region('Statements').locator('.code')).toEqual(['SELECT'])
  await texts(region('Connection waits').locator('.code')).toEqual(['pg-pool.connect'])
  await texts(region('Connections').locator('tbody tr')).toEqual([
    expect.stringContaining('web shop on localhost postgresql database 0.5/s'),
  ])
})
