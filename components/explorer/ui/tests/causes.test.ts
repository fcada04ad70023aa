// From the overview, a service and an incident to the faulty service, and from there to its traces.
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { id, KIND, type Span } from '../dev/otlp.mjs'
import { expectAccessible, MINUTE, span, texts, useSpans, windowAt } from './fixture'

const FAULT = windowAt(3)
const BEFORE = FAULT - 10 * MINUTE
const ROUTE = '/api/v1/stock-keeping-service/warehouses/{warehouseId}/articles/{articleId}/reservations'
const MARKUP = '<img src=x> "a"'

/** `web` calls `cart` and then `stock`, both as `HTTP GET`. `delay` is lost on the way to `stock`. */
function request(start: number, n: number, delay: number): Span[] {
  const traceId = id(16)
  const work = 10 + (n % 7)
  const root = span(start, {
    traceId,
    service: 'web',
    name: 'GET /',
    kind: KIND.server,
    ms: 2 * work + delay + 8,
  })
  const call = (at: number, service: string, name: string, lost: number): Span[] => {
    const client = { ...root, spanId: id(8), parentSpanId: root.spanId, name: 'HTTP GET', kind: KIND.client }
    const server = { traceId, parentSpanId: client.spanId, service, name, kind: KIND.server, ms: work }
    return [{ ...client, start: at, ms: work + lost + 2 }, span(at + lost + 1, server)]
  }
  return [root, ...call(start + 1, 'cart', MARKUP, 0), ...call(start + work + 4, 'stock', ROUTE, delay)]
}

/** Twenty minutes of requests. In the last five, every fifth one is delayed. */
const open = useSpans(() =>
  Array.from({ length: 600 }, (_, n) =>
    request(BEFORE + 500 + n * 2000, n, n >= 450 && n % 5 === 0 ? 800 + n : 0),
  ).flat(),
)

const verdict = (page: Page) => texts(page.locator('.verdict h2'))
const causes = (page: Page) => page.getByRole('list', { name: 'Likely causes' })
const path = (page: Page) =>
  page.getByRole('table', { name: 'Critical time per request' }).locator('tbody tr')

test('three clicks lead from the overview to the faulty service and its slow call', async () => {
  const page = await open('overview', FAULT)
  await page.getByRole('button', { name: 'Slowest 5 %' }).click()
  await texts(causes(page).locator('b').first()).toEqual(['stock, with web'])
  await texts(page.locator('.likely > p')).toEqual([
    expect.stringMatching(/web HTTP GET → stock, \+1\.3\d? s/),
  ])
  await page.getByRole('link', { name: 'Show causes' }).click()
  await verdict(page).toEqual(['Most likely cause: stock'])
  await texts(path(page).first().locator('td').first()).toEqual(['web HTTP GET → stock (client)'])
  await causes(page).getByRole('link', { name: 'Example 1' }).first().click()
  await texts(page.locator('.waited .chip')).toEqual([expect.stringMatching(/^web HTTP GET → stock 9\d/)])
  await texts(page.locator('.row.active')).toEqual([
    expect.stringMatching(/^HTTP GET → stock from web 1\.\d+ s/),
  ])

  await page.goBack()
  await page.reload()
  await verdict(page).toEqual(['Most likely cause: stock'])
  await expectAccessible(page)
})

test('a service is compared with the time before its change, and each row leads to traces', async () => {
  const page = await open('map', FAULT)
  await page.getByRole('link', { name: /^web, service/ }).click()
  await page.getByRole('link', { name: 'Why is it slow?' }).click()
  await verdict(page).toEqual(['Most likely cause: stock'])
  await texts(page.locator('.filter')).toEqual(['resource.service.name = "web"'])
  await texts(page.locator('.verdict dd')).toEqual([
    expect.stringMatching(/^29\d ms on average \(\+2[56]\d ms\) 15[0-4] traces/),
    expect.stringMatching(/^34(\.\d)? ms on average 1(4[6-9]|50) traces/),
  ])
  for (const row of [causes(page), path(page)]) {
    await row.getByRole('link', { name: 'Search' }).first().click()
    await texts(page.locator('.results .length').first()).toEqual([expect.stringMatching(/^1\.4\d? s$/)])
    await page.goBack()
  }
  const unchanged = page.getByRole('button', { name: /more operations$/ })
  await unchanged.click()
  await path(page).filter({ hasText: '→ cart' }).getByRole('link', { name: 'Example 1' }).click()
  await texts(page.locator('.row.active + .row .label')).toEqual([`${MARKUP} cart`])
  await page.goBack()
  await unchanged.click()
  await path(page).filter({ hasText: MARKUP }).getByRole('link', { name: 'Baseline' }).click()
  await texts(page.locator('.row.active .label')).toEqual([`${MARKUP} cart`])
})

test('no change and too few traces are told apart, and another baseline can be chosen', async () => {
  const page = await open('causes', BEFORE)
  await verdict(page).toEqual(['No significant change'])
  // The time before has no traces, so it is not compared.
  const requested = () =>
    performance
      .getEntriesByType('resource')
      .map(({ name }) => name)
      .filter((name) => name.includes('/api/causes'))
  await expect.poll(() => page.evaluate(requested)).toEqual([expect.stringContaining('baseline=auto')])
  await page.getByRole('combobox', { name: 'Baseline' }).selectOption('The time before the range')
  await verdict(page).toEqual(['Too little data to compare'])
  await expect.poll(() => causes(page).count()).toBe(0)

  const later = await open('causes', FAULT, { baseline: '1d' })
  await verdict(later).toEqual(['Too little data to compare'])
  await later.getByRole('combobox', { name: 'Baseline' }).selectOption('The time before the range')
  await verdict(later).toEqual(['Most likely cause: stock'])
  await later.getByRole('combobox', { name: 'Baseline' }).selectOption('own')
  await later.getByRole('button', { name: 'Show', exact: true }).click()
  await later.waitForURL(new RegExp(`baseline=${BEFORE / 1000}-${FAULT / 1000}`))
})

test('a partial answer says so, and stays, dimmed, when a refresh fails', async () => {
  const page = await open('causes', BEFORE + 5 * MINUTE)
  await verdict(page).toEqual(['No significant change'])
  await page.route('**/api/causes?*', async (route) => {
    const json = { ...(await (await route.fetch()).json()), partial: 'Could not read partition 3.' }
    await route.fulfill({ json })
  })
  await page.getByRole('button', { name: 'Refresh' }).click()
  await texts(page.locator('.notice')).toEqual(['Partial results: Could not read partition 3.'])
  await verdict(page).toEqual(['No significant change in the data that could be read'])
  await page.route('**/api/causes?*', (route) => route.fulfill({ status: 503, body: 'no querier' }))
  await page.getByRole('button', { name: 'Refresh' }).click()
  await texts(page.getByRole('alert')).toEqual([expect.stringContaining('no querier')])
  await page.locator('.stale .verdict').waitFor()
  await page.getByRole('combobox', { name: 'Baseline' }).selectOption('1d')
  await verdict(page).toEqual([])

  const refused = await open('causes', FAULT, { q: '{ .foo = }' })
  await texts(refused.locator('.query-error mark')).toEqual(['}'])
})

test('an incident leads to the causes in its ranges', async () => {
  const page = await open('overview', FAULT)
  const [baselineStart, start, end] = [0, 15, 20].map((minutes) => (BEFORE + minutes * MINUTE) / 1000)
  // Detection needs 15 minutes of live traffic.
  const incident = {
    id: '1',
    state: 'open',
    service: 'web',
    message: 'It rose.',
    started_at: new Date(FAULT).toISOString(),
    episodes: ['a', 'b'],
    cause: { service: 'stock' },
    ranges: { start, end, baselineStart, baselineEnd: start },
  }
  const json = {
    enabled: true,
    operations: 3,
    operations_with_baseline: 3,
    episodes: [],
    incidents: [incident],
  }
  await page.route('**/v1/anomalies', (route) => route.fulfill({ json }))
  await page.getByRole('link', { name: 'Sampling' }).click()
  await page.getByRole('link', { name: 'Anomalies' }).click()
  await texts(page.getByRole('list', { name: 'Incidents' })).toEqual([
    expect.stringMatching(/^It rose. open likely cause: stock .* 2 episodes/),
  ])
  await page.getByRole('link', { name: 'Show causes' }).click()
  await verdict(page).toEqual(['Most likely cause: stock'])
  await texts(page.locator('.verdict dd .muted')).toEqual([
    expect.stringMatching(/^150 traces/),
    expect.stringMatching(/^450 traces/),
  ])
})

test('a long name hides neither its own end nor the last column', async () => {
  const page = await open('overview', FAULT)
  const endpoints = page.getByRole('region', { name: 'Endpoints' })
  const row = endpoints.getByRole('row').filter({ hasText: ROUTE })
  await row.waitFor()
  await expect.poll(() => endpoints.evaluate((box) => box.scrollWidth - box.clientWidth)).toBe(0)
  await row.getByRole('link', { name: 'slow traces' }).click()
  await page.locator('.results .root').first().waitFor()
  const results = page.getByRole('region', { name: 'Traces' })
  await expect.poll(() => results.evaluate((box) => box.scrollWidth - box.clientWidth)).toBe(0)
  await page.locator('.results .root').first().click()
  const label = page.locator('.label', { hasText: ROUTE })
  const [cell, end] = [await label.boundingBox(), await label.getByText('/reservations').boundingBox()]
  expect(end!.width).toBeGreaterThan(70)
  expect(end!.x + end!.width).toBeLessThanOrEqual(cell!.x + cell!.width + 1)
})

test("the editor completes self time and the parent's keys", async () => {
  const page = await open('search', FAULT)
  const complete = async (typed: string, option: string): Promise<void> => {
    await page.locator('.cm-content').pressSequentially(typed, { delay: 60 })
    await page.getByRole('option', { name: option }).click()
  }
  await complete('{ span:crit', 'span:criticalTime')
  await complete(' > 0s && parent.', 'parent.resource.service.name')
  await complete(' = ', '"web"')
  await page.getByRole('button', { name: 'Search', exact: true }).click()
  await texts(page.locator('.filter')).toEqual([
    'span:criticalTime > 0s',
    'parent.resource.service.name = "web"',
  ])
  await page.locator('.results .root').first().waitFor()
})
