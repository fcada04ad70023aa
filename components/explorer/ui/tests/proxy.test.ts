// A system behind a proxy whose spans have no route.
import { expect, test } from 'vitest'
import { id, KIND, type Span } from '../dev/otlp.mjs'
import { MINUTE, span, texts, useSpans, windowAt } from './fixture'

const START = windowAt(0)
const DATABASE = { 'db.system.name': 'postgresql', 'server.address': 'db', 'db.query.text': 'SELECT 1' }

/** A request a second. Half of them make three queries. One instance delays a tenth; from minute 7 on, `web` is gone. */
const requests = (): Span[] =>
  Array.from({ length: 600 }, (_, i) => {
    const [start, isSlow] = [START + 100 + 1000 * i, i % 10 === 0]
    const root = span(start, { service: 'proxy', name: 'GET', kind: KIND.server, ms: isSlow ? 800 : 10 })
    if (i >= 420) return { ...root, ms: 1, error: '' }
    const child = ({ traceId, spanId }: Span, more: Partial<Span>): Span =>
      span(start, { traceId, parentSpanId: spanId, spanId: id(8), service: 'web', ms: 2, ...more })
    const resource = { 'service.instance.id': i % 5 === 0 ? 'web-b' : 'web-a' }
    const call = child(root, { service: 'proxy', name: 'ReverseProxy', kind: KIND.client })
    const route = child(call, { name: i % 2 ? 'GET /orders' : 'GET /cart', kind: KIND.server, resource })
    const query = { name: 'query', kind: KIND.client, attributes: DATABASE, resource }
    return [root, call, route, ...Array.from({ length: i % 2 ? 3 : 0 }, () => child(route, query))]
  }).flat()

const open = useSpans(requests)

test('the overview says that requests fail since a service is gone', async () => {
  const page = await open('overview', START, { spans: 'entry' })
  await texts(page.locator('.notice')).toEqual([
    expect.stringMatching(/^web has reported no requests since .*, and since then requests fail in proxy\.$/),
    expect.stringMatching(/^Since \S+( \S+)?7:00, 100 % of the requests fail, up from 0 %\. Find the cause$/),
  ])
})

test('the spans below slow requests name the instance', async () => {
  const to = START + 7 * MINUTE
  const box = [START / 1000, to / 1000, 2 ** 29, 0].join('-')
  const page = await open('overview', START, { to: String(to), box, q: '{ name = "GET" }' })
  await page.getByRole('button', { name: 'The spans below them' }).click()
  await page.getByRole('link', { name: 'Show traces with resource.service.instance.id = web-b' }).click()
  await texts(page.locator('td.named')).toEqual(Array.from({ length: 42 }, () => 'GET /cart web'))
})

test('a statement has the route that makes it', async () => {
  const page = await open('map', START, { node: 'database:postgresql:db' })
  await texts(page.getByRole('region', { name: 'Statements' }).locator('td p')).toEqual([
    'web GET /orders ×3',
  ])
})
