// Servers that are empty, have tenants and a prefix, refuse, or are away.
import { execFileSync } from 'node:child_process'
import { expect, inject, test } from 'vitest'
import { POLICY } from '../dev/front.mjs'
import { texts } from './fixture'
import { usePages } from './pages'

const open = usePages()

test('behind a proxy, with a prefix and tenants, up to the first span', async () => {
  const page = await open('', {}, inject('tenantPage'))
  await page.getByRole('textbox', { name: /Tenant/ }).fill('blue')
  await page.getByRole('button', { name: 'Use it' }).click()
  await page.getByRole('heading', { name: 'No spans yet' }).waitFor()
  await page.getByText('OTEL_EXPORTER_OTLP_HEADERS="x-scope-orgid=blue"').waitFor()
  const endpoint = /ENDPOINT=(.+)/.exec(await page.getByRole('group', { name: 'Start' }).innerText())?.[1]
  await fetch(`${endpoint}/v1/logs`, { method: 'POST' })
  await page.getByRole('button', { name: 'Refresh' }).click()
  await page.getByText('Refused 1 export of logs').waitFor()
  const command = (await page.locator('.command').textContent()) ?? ''
  expect(
    execFileSync('bash', ['-c', command], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }),
  ).toContain('200 OK')
  await page.getByRole('list', { name: 'Newest traces' }).getByRole('link', { name: 'hello' }).waitFor()
  await page.getByRole('link', { name: 'Status', exact: true }).click()
  await texts(page.locator('.ready')).toEqual([
    expect.stringMatching(/^Ready Vivace \d\S+, compatible with Tempo 3/),
  ])
  await texts(page.getByRole('list', { name: 'Refused exports' })).toEqual(['logs 1 request'])
  await page.getByText('OTEL_LOGS_EXPORTER=none').waitFor()
  await page.getByRole('button', { name: 'Parts of the server' }).click()
  await page.getByText('query-frontend').waitFor()

  // As a query frontend of a cluster answers.
  await page.route('**/ui/server.json', async (route) =>
    route.fulfill({ json: { ...(await (await route.fetch()).json()), receivers: [], discarded_spans: [] } }),
  )
  await page.reload()
  await page.getByText('This process has none').waitFor()
  await page.goto(page.url().replace(/#.*/, '#/overview?tenant=nobody'))
  await page.getByText('the address below is a guess').waitFor()
  await page.unrouteAll({ behavior: 'ignoreErrors' })
})

test('an invalid tenant is named, and can be corrected', async () => {
  const page = await open('#/search?tenant=gr%C3%BCn', {}, inject('tenantPage'))
  await page.getByText('Invalid tenant ID "grün"').waitFor()
  await page.getByRole('button', { name: 'Tenant grün' }).click()
  await page.getByRole('textbox', { name: /Tenant/ }).fill('green')
  await page.getByRole('button', { name: 'Use it' }).click()
  await page.getByRole('heading', { name: 'No trace matches' }).waitFor()
})

test("a refused query shows the server's words and their place", async () => {
  const page = await open('#/search?q=%7B%20name%20%3D%20%22a%22%20%26%26%20foo%20%7D')
  await page.getByText('unknown identifier: foo').waitFor()
  await expect.poll(() => page.locator('mark').textContent()).toBe('foo')
})

test('a full queue is asked again when the server wants it', async () => {
  const page = await open('#/operations')
  let asked = 0
  await page.route('**/api/search?*', (route) =>
    ++asked === 1
      ? route.fulfill({ status: 429, headers: { 'retry-after': '1' }, body: 'job queue full' })
      : route.continue(),
  )
  await page.getByRole('link', { name: 'Search', exact: true }).click()
  await page.getByText('job queue full').waitFor()
  await page.locator('.results').waitFor()
  expect(asked).toBe(2)
})

test('the status page lists queries, and cancels one', async () => {
  const page = await open('#/search')
  const query = {
    id: '7',
    state: 'waiting_for_memory',
    tenant: 'shop',
    principal: 'grafana',
    query: '{ name = "<b>" }',
  }
  const figures = { start: 0, end: 3600, ageSeconds: 12, cpuSeconds: 3, memoryBytes: 1e8 }
  await page.route('**/status/queries', (route) =>
    route.fulfill({ json: { queries: [{ ...query, ...figures }] } }),
  )
  await page.evaluate(() => (location.hash = '#/operations'))
  const table = page.getByRole('region', { name: 'Running and waiting queries' })
  await table.getByText(query.query).waitFor()
  await page.unroute('**/status/queries')
  await table.getByRole('button', { name: 'Cancel' }).click()
  await page.getByText('no such query').waitFor()
  await page.getByText(query.query).waitFor({ state: 'detached' })
})

test('a part that fails leaves the others', async () => {
  const page = await open('#/operations')
  await page.route('**/api/metrics/query_range?*histogram*', (route) =>
    route.fulfill({ status: 500, body: 'a block cannot be read' }),
  )
  await page.getByRole('link', { name: 'Overview', exact: true }).click()
  await page.getByText('a block cannot be read').waitFor()
  await page.getByRole('region', { name: 'Endpoints' }).waitFor()
  await page.unroute('**/api/metrics/query_range?*histogram*')
  await page.getByRole('button', { name: 'Retry' }).click()
  await page.locator('.heat-area').waitFor()
})

test('nothing found offers a longer time and fewer filters', async () => {
  const page = await open(
    '#/search?from=5m&q=%7B%20status%20%3D%20error%20%26%26%20name%20%3D%20%22none%22%20%7D',
  )
  await page.getByRole('heading', { name: 'No trace matches' }).waitFor()
  await page.getByRole('button', { name: /Search 24 hours/ }).click()
  await page.getByRole('button', { name: /Search 24 hours/ }).waitFor({ state: 'detached' })
  await page.getByRole('button', { name: /^Drop name/ }).click()
  await page.locator('.results').waitFor()
})

test('files have the headers of a page that nothing can be put into', async () => {
  const index = await fetch(inject('page'))
  expect(index.headers.get('content-security-policy')).toBe(POLICY)
  expect(index.headers.get('cache-control')).toBe('no-cache')
  const script = /src="([^"]+\.js)"/.exec(await index.text())?.[1] ?? ''
  expect((await fetch(new URL(script, inject('page')))).headers.get('cache-control')).toContain('immutable')
  const again = await fetch(inject('page'), { headers: { 'if-none-match': index.headers.get('etag') ?? '' } })
  expect(again.status).toBe(304)
})
