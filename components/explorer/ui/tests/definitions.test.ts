// The tables of requests and of calls in core/semconv, on the pages that show them.
import { expect, test } from 'vitest'
import { id, KIND, type Span } from '../dev/otlp.mjs'
import { attributesOf, readCases, type Case } from './cases'
import { MINUTE, span, texts, useSpans, windowAt } from './fixture'

const [REQUESTS, CALLS] = [readCases('requests.txt'), readCases('calls.txt')]
const [OF_REQUESTS, OF_CALLS] = [windowAt(0), windowAt(1)]

/** Each case has services and addresses of its own. */
const own = (name: string, place: number): string => `c${place}-${name}`

function traceOf(all: Case, place: number, begin: number): Span[] {
  const lines = all('span').map(attributesOf)
  const [traceId, ids] = [id(16), new Map(lines.map((line) => [line['id'], id(8)]))]
  return lines.map(({ id: key, parent, service = '', kind, name = '', status, start, duration, ...rest }) =>
    span(begin + MINUTE + 1000 * place + Number(start ?? 0), {
      traceId,
      spanId: ids.get(key)!,
      ...(parent && { parentSpanId: ids.get(parent)! }),
      service: own(service, place),
      kind: KIND[kind as keyof typeof KIND],
      name,
      ms: Number(duration ?? 10),
      ...(status && { error: '' }),
      attributes: {
        ...rest,
        ...(rest['server.address'] && { 'server.address': own(rest['server.address'], place) }),
      },
    }),
  )
}

const requests = REQUESTS.map((all, i) => traceOf(all, i, OF_REQUESTS))
const open = useSpans(() => [...requests.flat(), ...CALLS.flatMap((all, i) => traceOf(all, i, OF_CALLS))])

const endpoints = REQUESTS.map((all, i) => requests[i]![Number(all('endpoint')[0]) - 1])
const nameOf = ({ name, service }: Span): string => `${name} ${service}`

test('a search names each trace by its endpoint', async () => {
  const page = await open('search', OF_REQUESTS)
  await texts(page.locator('td.named')).toEqual(
    requests.map((spans, i) => nameOf(endpoints[i] ?? spans[0]!)).toReversed(),
  )
})

test.each(['', '{ duration > 0s }'])('the overview counts each entry request that matches %j', async (q) => {
  const page = await open('overview', OF_REQUESTS, { q, spans: 'entry' })
  const expected = endpoints.filter((one) => one !== undefined)
  await texts(page.locator('.state b')).toEqual([`${expected.length} requests`])
  await page
    .locator('section', { has: page.locator('.endpoints') })
    .getByRole('button', { name: /^Show/ })
    .click()
  // Metrics cannot tell which of two routes began first, so such a request counts under both.
  const later = requests.flat().filter(({ service }) => service.endsWith('-prices'))
  await expect
    .poll(async () =>
      (await page.locator('td.endpoint').allInnerTexts())
        .map((text) => text.replace(/\s+/g, ' ').trim())
        .sort(),
    )
    .toEqual([...expected, ...later].map(nameOf).sort())
})

test('polls and bookkeeping are no requests of a service', async () => {
  const page = await open('overview', OF_REQUESTS)
  const handlers = requests.flatMap((spans, i) =>
    spans.filter(({ kind, parentSpanId, name }) => {
      const isHandler = kind === KIND.server || kind === KIND.consumer
      // The consumer below a poll counts in its place.
      return endpoints[i] && (isHandler || (!parentSpanId && !name.startsWith('receive')))
    }),
  )
  // A service that has nothing but database commands is judged by them.
  const commands = requests.filter(([root]) => root?.attributes?.['db.system.name'])
  await texts(page.locator('.state b')).toEqual([`${handlers.length + commands.length} requests`])
})

test('the map has an edge for each call', async () => {
  const page = await open('map', OF_CALLS)
  const edges = CALLS.flatMap((all, i) => {
    const answered = all('call')
    // An address at which a service has answered is that service.
    const others = all('unanswered').filter((call) => !answered.includes(call.replace(/\.test$/, '')))
    const ends = [...answered, ...others].map((call) => call.split(' -> ').map((name) => own(name, i)))
    // A message has an edge to its queue, and one from it.
    return all('span').join().includes('kind=producer') ? ends.flat() : ends.map((both) => both.join(' '))
  })
  const rows = page.getByRole('region', { name: 'Connections' }).locator('tbody tr')
  await expect
    .poll(async () => (await rows.allInnerTexts()).map((text) => text.match(/c\d+-\S+/g)?.join(' ')).sort())
    .toEqual(edges.sort())
})
