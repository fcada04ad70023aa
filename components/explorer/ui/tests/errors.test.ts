// Errors grouped by exception type and message.
import { expect, test } from 'vitest'
import { KIND, type Span } from '../dev/otlp.mjs'
import { ERROR_CASES } from './error-cases'
import { expectAccessible, MINUTE, span, texts, useSpans, windowAt } from './fixture'

const USUAL = windowAt(0)
const FLOOD = windowAt(1)
const UNTYPED = windowAt(2)
const NESTED = windowAt(3)
const NESTED_FLOOD = windowAt(4)
const MANY_PEERS = windowAt(5)
const SIMILAR = windowAt(6)
const CASES = windowAt(7)
const UNANSWERED = windowAt(8)

const thrown = (start: number, type: string, message: string, service = 'api') =>
  span(start, {
    service,
    error: 'failed',
    events: [
      { name: 'cache miss', at: start },
      { name: 'exception', at: start, attributes: { 'exception.type': type, 'exception.message': message } },
    ],
  })
const times = <T>(length: number, make: (i: number) => T) => Array.from({ length }, (_, i) => make(i))

/** A trace in which each span is the child of the one before it. */
const chain = (...levels: Partial<Span>[]): Span[] =>
  levels.reduce<Span[]>((spans, more) => {
    const parent = spans.at(-1)
    return [
      ...spans,
      span(NESTED + MINUTE, {
        ...(parent && { traceId: parent.traceId, parentSpanId: parent.spanId }),
        ms: 10 - spans.length,
        ...more,
      }),
    ]
  }, [])
const failing = (name: string, kind: number): Partial<Span> => ({ name, kind, error: name })
const post = (attributes: Span['attributes'] = {}): Partial<Span> => ({
  name: 'POST',
  kind: KIND.client,
  error: '',
  attributes,
})
const local = (port: number, code: number) =>
  post({ 'server.address': 'localhost', 'server.port': port, 'http.response.status_code': code })

/** A span with these exceptions. If `below` is given, it has a child that fails with that status message. */
function throwing(name: string, exceptions: [string, string][], below?: string): Span[] {
  const start = NESTED_FLOOD + MINUTE
  const events = exceptions.map(([type, message]) => ({
    name: 'exception',
    at: start,
    attributes: { 'exception.type': type, 'exception.message': message },
  }))
  const parent = span(start, { name, error: 'failed', events })
  const { traceId, spanId } = parent
  return below ? [parent, span(start, { traceId, parentSpanId: spanId, error: below })] : [parent]
}

const open = useSpans(() => [
  // All cases are one operation, and each has its own count.
  ...ERROR_CASES.flatMap(({ status, attributes, events }, i) =>
    times(i + 1, () =>
      span(CASES + MINUTE, {
        kind: KIND.client,
        error: status,
        attributes,
        events: events.map((event) => ({ name: 'exception', at: CASES + MINUTE, attributes: event })),
      }),
    ),
  ),
  ...[
    post({ 'server.address': 'stock', 'server.port': 81 }),
    post({ 'peer.service': 'tax' }),
    post({ 'server.address': 'stock', 'error.type': 'Timeout' }),
    post({ 'server.address': 'mail', 'error.type': 'Timeout' }),
    {
      ...post({ 'server.address': 'etcd', 'server.port': 2379 }),
      name: 'KV/Put',
      error: 'deadline exceeded',
    },
  ].flatMap((call, i) => times(5 - i, () => span(UNANSWERED + MINUTE, call))),
  ...times(5100, (i) => span(MANY_PEERS + MINUTE, local(1000 + i, 503))),
  ...times(1100, (i) => thrown(SIMILAR + MINUTE, 'Low', `balance ${i % 4 ? '' : '-'}${i + 1} too low`)),
  ...times(40, (i) => thrown(SIMILAR + MINUTE, 'Refused', `code ${i < 9 ? 404 : 900_000 + i}`)),
  ...times(3, () =>
    span(SIMILAR + MINUTE, {
      error: 'failed',
      events: [
        { name: 'exception', at: SIMILAR, attributes: { 'exception.type': 'NullPointer' } },
        {
          name: 'exception',
          at: SIMILAR,
          attributes: { 'exception.type': 'Outer', 'exception.message': 'no' },
        },
      ],
    }),
  ),
  ...times(1100, (i) => throwing('pay', [['Upstream', `payment ${i} failed`]], 'card declined')).flat(),
  ...times(90, (i) =>
    throwing('cart', [
      ['Error', `cart ${i} is empty`],
      ['Error', 'root cause'],
    ]),
  ).flat(),
  ...times(80, (i) => throwing('cart', [['Error', `stock ${i} is unknown`]], 'card declined')).flat(),
  ...times(70, (i) =>
    throwing('ship', [['Error', `parcel ${i} is lost`]], i % 2 ? 'card declined' : ''),
  ).flat(),
  // The first exception is handled, and the second has a template with many messages.
  ...times(60, (i) =>
    throwing(
      'mail',
      [
        ['First', 'no route'],
        [i % 2 ? 'Second' : 'Upstream', `payment ${i} failed`],
      ],
      'card declined',
    ),
  ).flat(),
  ...times(6, () =>
    chain(
      local(81, 500),
      failing('handler', KIND.server),
      { kind: KIND.internal },
      failing('pool', KIND.client),
    ),
  ).flat(),
  ...times(5, () =>
    chain(
      failing('order', KIND.server),
      { kind: KIND.producer },
      failing('consume', KIND.consumer),
      {},
      failing('mail', KIND.client),
    ),
  ).flat(),
  ...times(4, () => chain(local(82, 503))).flat(),
  ...times(3, () => chain(post({ 'net.peer.name': 'old', 'rpc.grpc.status_code': 14 }))).flat(),
  ...times(2, () => chain(post())).flat(),
  { ...thrown(NESTED + MINUTE, 'Closed', 'early'), ...local(82, 503) },
  ...times(30, (i) =>
    thrown(
      USUAL + 4 * MINUTE + 1 + i * 1000,
      'NotFound',
      `order ${i} of "c ${i}" (v2) is gone`,
      i % 3 ? 'api' : 'web',
    ),
  ),
  ...times(5, (i) => span(USUAL + 1 + i * 50_000, { error: 'failed' })),
  ...times(3, (i) =>
    span(USUAL + MINUTE + 1, { error: `<img src=x onerror=alert(${i})> \\ 注文\nat line ${i}` }),
  ),
  ...times(2, () => span(USUAL + MINUTE + 1, { name: 'GET /', error: '' })),
  span(USUAL + MINUTE),
  ...times(1100, (i) => thrown(FLOOD + 1 + i * 100, 'Busy', `request ${i} was dropped`, `s${i % 12}`)),
  ...times(1100, (i) => span(FLOOD + 1 + i * 100, { error: `job ${i} timed out` })),
  ...times(50, (i) => span(FLOOD + 1 + i * 100, { error: `job ${i} timed out` })),
  ...times(3, () => thrown(FLOOD + MINUTE, '', 'no type')),
  ...times(2, () => span(FLOOD + MINUTE, { error: 'failed' })),
  ...times(4, () =>
    span(FLOOD + MINUTE, {
      error: 'failed',
      events: [
        { name: 'cache miss', at: FLOOD },
        { name: 'exception', at: FLOOD, attributes: { 'exception.type': 'NullPointer' } },
      ],
    }),
  ),
  thrown(FLOOD + MINUTE, 'Rare', 'once', 'zulu'),
  span(FLOOD + MINUTE, { error: 'zero space left', service: 'zulu' }),
  ...['pool 1 is empty', 'pool 2 is empty', 'pool 3 is empty', 'disk full'].map((message) =>
    span(UNTYPED + MINUTE, {
      error: 'failed',
      events: [{ name: 'exception', at: UNTYPED, attributes: { 'exception.message': message } }],
    }),
  ),
  ...times(2, () => span(UNTYPED + 1000, { error: 'failed' })),
  ...times(4, () => span(UNTYPED + 1000, { error: '\nInvalid call\nTimed out' })),
])

test('errors are grouped with count, trend, first seen and an example', async () => {
  const page = await open('errors', USUAL)
  await texts(page.locator('.error-message')).toEqual([
    'NotFound order * of * (v2) is gone api web',
    'failed api',
    '<img src=x onerror=alert(*)> \\ 注文… api',
    'GET / (no message) api',
  ])
  await texts(page.locator('[data-label=Count]')).toEqual(['30', '5', '3', '2'])
  await texts(page.locator('[data-label=Example] a')).toHaveLength(4)
  const trends = await page
    .locator('.sparkline')
    .evaluateAll((all) => all.map((svg) => parseInt(svg.ariaLabel!)))
  expect(trends).toEqual([30, 5, 3, 2])
  await page.getByRole('button', { name: 'Local' }).click()
  const clock = (ms: number) => expect.stringContaining(new Date(ms).toISOString().slice(11, 19))
  await texts(page.locator('[data-label="First seen"]')).toEqual([
    clock(USUAL + 4 * MINUTE),
    'start of range',
    clock(USUAL + MINUTE),
    clock(USUAL + MINUTE),
  ])
  await expectAccessible(page)
  await page.getByRole('link', { name: /^NotFound/ }).click()
  await texts(page.locator('.result-head b')).toEqual(['30 traces'])
  await page.goBack()
  await page.locator('tr', { hasText: 'NotFound' }).getByRole('link', { name: /ago/ }).click()
  await page.locator('#span-details').getByText('order 29 of').first().waitFor()
  await page.locator('#span-details').getByRole('link', { name: 'api', exact: true }).click()
  await page.getByRole('heading', { level: 1, name: 'api' }).waitFor()
  await page.getByRole('region', { name: 'Endpoints' }).waitFor()
})

test('exceptions without a type, and messages that begin with an empty line, have their own groups', async () => {
  const page = await open('errors', UNTYPED)
  await texts(page.locator('.error-message > a')).toEqual([
    'Invalid call…',
    'pool * is empty',
    'failed',
    'disk full',
  ])
  await texts(page.locator('[data-label=Example] a')).toHaveLength(4)
  const trends = await page
    .locator('.sparkline')
    .evaluateAll((all) => all.map((svg) => parseInt(svg.ariaLabel!)))
  expect(trends).toEqual([4, 3, 2, 1])
})

test('errors with thousands of messages are counted fully and do not hide rare ones', async () => {
  const page = await open('errors', FLOOD)
  await texts(page.locator('.error-message > a')).toEqual([
    'job * timed out',
    'Busy request * was dropped',
    'NullPointer',
    'no type',
    'failed',
    'Rare once',
    'zero space left',
  ])
  await texts(page.locator('[data-label=Count]')).toEqual(['1,150', '1,100', '4', '3', '2', '1', '1'])
  await page.getByRole('button', { name: 'and 2 more' }).click()
  await texts(page.locator('tr', { hasText: 'Busy' }).locator('.services a')).toHaveLength(12)
})

test('more messages than the series limit cause no warning, since templates are counted instead', async () => {
  const page = await open('errors', USUAL)
  await texts(page.locator('[data-label=Count]')).toHaveLength(4)
  const statuses: string[] = []
  await page.route(/\/metrics\/query\?/, async (route) => {
    const response = await route.fetch({ url: `${route.request().url()}&maxSeries=2000` })
    statuses.push((await response.json()).status)
    await route.fulfill({ response })
  })
  await page.evaluate((hash) => (location.hash = hash), `#/errors?from=${FLOOD}&to=${FLOOD + 10 * MINUTE}`)
  await texts(page.locator('[data-label=Count]')).toEqual(['1,150', '1,100', '4', '3', '2', '1', '1'])
  expect(statuses).toContain('PARTIAL')
  await texts(page.locator('.notice')).toEqual([])
})

test('failures pass through spans that succeed but not through queues, and calls are told apart', async () => {
  const page = await open('errors', NESTED)
  const echo = (text: string): string => `${text} api passes on the error of a span below it`
  await texts(page.locator('.error-message')).toEqual([
    'pool pool api',
    'mail mail api',
    'order api',
    'POST → localhost:82 HTTP 503 api',
    'POST → old gRPC status 14 api',
    'POST (no message) api',
    'Closed early POST → localhost:82 api',
    ...['POST → localhost:81 HTTP 500', 'handler', 'consume'].map(echo),
  ])
  await texts(page.locator('[data-label=Count]')).toEqual([...'6554321665'])
  await page.locator('tr', { hasText: 'HTTP 500' }).getByRole('link', { name: /ago/ }).click()
  await texts(page.locator('#span-details header .error-text')).toEqual(['Failed with HTTP 500'])
  await texts(page.locator('.row .status-code')).toEqual(['500'])
  await page.getByRole('button', { name: 'Hide wrappers' }).click()
  await texts(page.locator('.row[aria-level="3"] .label')).toEqual([expect.stringContaining('pool')])

  const overview = await open('overview', NESTED)
  await texts(overview.locator('li', { hasText: 'passed on' }).locator('a:first-child')).toEqual([
    'handler',
    'consume',
  ])
})

test('among thousands of messages, only the groups that pass failures on come last', async () => {
  const page = await open('errors', NESTED_FLOOD)
  const echo = (text: string): string => `${text} api passes on the error of a span below it`
  await texts(page.locator('.error-message')).toEqual([
    'card declined api',
    'Error root cause api',
    'Error parcel * is lost api',
    ...['Upstream payment * failed', 'Error stock * is unknown', 'Second payment * failed'].map(echo),
  ])
})

test('among thousands of messages, a span counts only under the exception that ended it', async () => {
  const page = await open('errors', NESTED_FLOOD)
  const counts = [1275, 90, 70, 1130, 80, 30]
  await texts(page.locator('[data-label=Count]')).toEqual(counts.map((count) => count.toLocaleString('en')))
  await texts(page.locator('[data-label=Example] a')).toHaveLength(counts.length)
  const trends = await page
    .locator('.sparkline')
    .evaluateAll((all) => all.map((svg) => parseInt(svg.ariaLabel!.replace(',', ''))))
  expect(trends).toEqual(counts)
})

test('similar templates share no span, and a type is shown with its own message', async () => {
  const page = await open('errors', SIMILAR)
  await texts(page.locator('.error-message > a')).toEqual([
    'Low balance * too low',
    'Refused code *',
    'Refused code 404',
    'Outer no',
  ])
  await texts(page.locator('[data-label=Count]')).toEqual(['1,100', '31', '9', '3'])
})

test('calls to more peers than a response holds make the page say that it is incomplete', async () => {
  const page = await open('errors', MANY_PEERS)
  await page.getByText('There are too many kinds of messages to count all').waitFor()
})

test('each case of core/semconv is a group with its type, code and message', async () => {
  const page = await open('errors', CASES)
  const cases = ERROR_CASES.toReversed()
  await texts(page.locator('[data-label=Count]')).toEqual(cases.map((_, i) => String(cases.length - i)))
  for (const [i, { error }] of cases.entries()) {
    const row = page.locator('.error-message').nth(i)
    await row.scrollIntoViewIfNeeded()
    const parts = [error.type, error.message || error.code].filter(Boolean)
    await texts(row).toEqual([expect.stringMatching(parts.join('.*') || 'no message')])
  }
  await expect
    .poll(() => page.locator('.sparkline').evaluateAll((all) => all.map((svg) => parseInt(svg.ariaLabel!))))
    .toEqual(cases.map((_, i) => cases.length - i))
})

test('calls without a response name their operation and peer', async () => {
  const page = await open('errors', UNANSWERED)
  await texts(page.locator('.error-message')).toEqual([
    'POST → stock:81 (no message) api',
    'POST → tax (no message) api',
    'POST → stock Timeout api',
    'POST → mail Timeout api',
    'deadline exceeded KV/Put → etcd:2379 api',
  ])
})
