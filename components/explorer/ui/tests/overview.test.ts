// The first trace, typed filters, grouped charts, metrics queries and partial results.
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { KIND } from '../dev/otlp.mjs'
import { expectAccessible, MINUTE, span, texts, useSpans, windowAt } from './fixture'

const ROLLBACK = windowAt(3)
const WEIGHTED = windowAt(4)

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

const open = useSpans(() => [
  span(Date.now() - 1000, { name: 'first', ms: 9000 }),
  ...rollback(),
  // Each stands for 4/3 spans.
  ...[1, 2].map((n) => span(WEIGHTED + n * MINUTE, { traceState: 'ot=th:4', error: 'boom' })),
])

const legend = (page: Page, title: string) =>
  page.getByRole('list', { name: title, exact: true }).locator('.legend-name')

test('one internal span of 9 s is on the first page, with its true duration', async () => {
  const page = await open('overview', null)
  await texts(page.locator('.state [role=status]')).toEqual(['1 span from 1 service'])
  await texts(page.getByRole('list', { name: 'Duration' }).locator('b')).toEqual(['9 s', '9 s', '9 s'])
  await texts(page.getByRole('region', { name: 'Endpoints' }).locator('td:nth-child(4)')).toEqual(['9 s'])
  await page.getByRole('list', { name: 'Newest traces' }).getByRole('link', { name: 'first' }).click()
  await page.getByRole('treegrid').waitFor()
})

test('two clicks show that only one version fails', async () => {
  const page = await open('overview', ROLLBACK)
  await page.getByRole('list', { name: 'Errors per second' }).getByRole('button', { name: /^api/ }).click()
  await page.locator('.filter').waitFor()
  await page.getByRole('button', { name: 'Version', exact: true }).click()
  await texts(legend(page, 'Spans per second')).toEqual(['api 1', 'api 2'])
  await texts(legend(page, 'Errors per second')).toEqual(['api 2'])
  await texts(legend(page, 'Duration p95')).toEqual(['api 2', 'api 1'])
  await expectAccessible(page)
})

test('charts are grouped by any attribute, and by the top values of one that has many', async () => {
  const page = await open('overview', ROLLBACK)
  const input = page.getByRole('combobox', { name: 'Group by an attribute' })
  await input.fill('tier')
  await input.press('Enter')
  await texts(legend(page, 'Spans per second')).toEqual(['free', 'gold'])
  await page.getByText('Spans without span.tier are not shown').waitFor()
  await input.fill('user')
  await input.press('Enter')
  await texts(page.getByText(/^Top \d of more than 50 groups/)).toHaveLength(3)
  await input.fill('nonesuch')
  await input.press('Enter')
  await texts(page.getByRole('alert')).toEqual([expect.stringContaining('"nonesuch"')])
})

test('a box of the heat map becomes a readable duration', async () => {
  const box = [ROLLBACK / 1000, ROLLBACK / 1000 + 600, 2 ** 30, 0].join('-')
  const page = await open('overview', ROLLBACK, { box })
  await page.getByRole('link', { name: 'Show these traces' }).click()
  await texts(page.locator('.filter')).toEqual(['duration > 1.07s'])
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
  await texts(page.locator('.state [role=status]')).toEqual(['≈ 3 spans (2 stored) from 1 service'])
  await texts(page.getByRole('list', { name: 'Failing operations' }).locator('b')).toEqual(['≈ 3'])
  await page.getByRole('link', { name: 'Group by message' }).click()
  await texts(page.locator('[data-label=Count]')).toEqual(['≈ 3'])
})
