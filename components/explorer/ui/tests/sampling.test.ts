// The Sampling page, and sampling on other pages. Tests that write have a tenant of their own.
import { readFileSync } from 'node:fs'
import type { Locator, Page } from 'playwright-core'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { dist, startBackend, type Backend } from '../dev/backend.mjs'
import { startFront } from '../dev/front.mjs'
import { KIND, send, type Span } from '../dev/otlp.mjs'
import { findings } from './axe'
import { expectAccessible, span, texts } from './fixture'
import { createToken, pasteToken } from './gateway'
import { usePages } from './pages'

const openPage = usePages()
const MARKUP = '<img src=x onerror=alert(1)>'
const ERRORS = { name: MARKUP, type: 'status_code', body: { status_codes: ['ERROR'] } }
const SLOW = { name: 'slow', type: 'latency', body: { threshold_ms: 2000 } }
const FLOOR = { name: 'floor', type: 'probabilistic', body: { sampling_percentage: 25 } }
const WAIT = { timeout: 30_000, interval: 100 }

const traceId = (i: number): string => `a${i.toString(16).padStart(31, '0')}`

/** 200 traces: every tenth fails, and the one after it is slow. Of the other 160, `rv` lets a floor of 25 % keep 40. */
const traffic = (): Span[] =>
  Array.from({ length: 200 }, (_, i) =>
    span(Date.now() - 40_000 + i * 100, {
      traceId: traceId(i),
      name: `job ${i % 10}`,
      kind: KIND.server,
      traceState: `ot=rv:${(i % 10 >= 8 ? 'f' : '1').padEnd(14, '0')}`,
      ms: i % 10 === 1 ? 3000 : 10,
      ...(i % 10 === 0 && { error: 'failed' }),
    }),
  )

/** Stored baselines with three open episodes, as a warm-up takes 15 minutes. Their times, which are varints, are moved to now. */
function baselines(): Uint8Array {
  const bytes = readFileSync(new URL('../../../../core/anomaly/tests/fixtures/1.baselines', import.meta.url))
  const saved = 1_800_002_100
  const shift = Math.floor(Date.now() / 60_000) * 60 - saved
  for (let at = 0; at + 5 <= bytes.length; at++) {
    const digits = bytes.subarray(at, at + 5)
    const time = digits.reduceRight((sum, byte) => sum * 128 + (byte & 127), 0)
    if (Math.abs(time - saved) > 3600 || !digits.every((byte, i) => byte >= 128 === i < 4)) continue
    digits.set(digits.map((_, i) => (Math.floor((time + shift) / 128 ** i) % 128) + (i < 4 ? 128 : 0)))
  }
  return bytes
}
/** The key of the tenant `a`. */
const BASELINES = 'vivace_anomaly=d720e32d47655177b65b42dd7f6e6445.baselines'

let backend: Backend
let url = ''
const stops: (() => unknown)[] = []

async function api(tenant: string, method: string, path: string, body?: object | string): Promise<string> {
  const response = await fetch(`${backend.url}/tempo/adaptive-traces/api/v1/${path}`, {
    method,
    headers: { 'X-Scope-OrgID': tenant, 'if-match': '*' },
    body: typeof body === 'object' ? JSON.stringify(body) : (body ?? null),
  })
  if (!response.ok) throw new Error(`${method} ${path}: ${await response.text()}`)
  return response.text()
}

const putSet = (tenant: string, ...policies: object[]): Promise<string> =>
  api(tenant, 'PUT', 'policy-set', { decision: { wait: '200ms' }, policies })
const policiesOf = async (tenant: string): Promise<{ id: string; name: string; body: object }[]> =>
  JSON.parse(await api(tenant, 'GET', 'policy-set')).policies

async function sampleTraffic(tenant: string, ...policies: object[]): Promise<void> {
  await putSet(tenant, ...policies)
  await send(backend.receiver, traffic(), tenant)
  const decided = async () => JSON.parse(await api(tenant, 'GET', 'stats')).total.input.traces
  // Hooks cannot use expect.poll.
  await vi.waitUntil(async () => (await decided()) === 200, WAIT)
}

beforeAll(async () => {
  backend = await startBackend({ tenants: true, prefix: '/tempo', bucket: { [BASELINES]: baselines() } })
  const front = await startFront({ dist, backend: backend.url, mount: '/tracing', prefix: '/tempo' })
  url = front.url
  stops.push(front.close, backend.stop)
  await Promise.all([
    sampleTraffic('shop', ERRORS, FLOOR),
    sampleTraffic('edits', ERRORS, FLOOR),
    sampleTraffic('advice', SLOW),
    send(backend.receiver, traffic(), 'fresh'),
  ])
})
afterAll(() => Promise.all(stops.map((stop) => stop())))

const open = (tenant: string, view: string): Promise<Page> => openPage(`#/${view}?tenant=${tenant}`, {}, url)
const button = (within: Page | Locator, name: string): Locator =>
  within.getByRole('button', { name, exact: true })
const region = (page: Page, name: string): Locator => page.getByRole('region', { name, exact: true })
const rows = (page: Page, name: string): Locator => region(page, name).locator('tbody tr')
const like = (...parts: (string | RegExp)[]): unknown[] =>
  parts.map((part) =>
    typeof part === 'string' ? expect.stringContaining(part) : expect.stringMatching(part),
  )

/** Fills the open dialog's fields by their labels, and submits it. */
async function submit(page: Page, values: Record<string, string>): Promise<void> {
  for (const [label, value] of Object.entries(values)) {
    const input = page.getByRole('dialog').getByLabel(label, { exact: true })
    await (label === 'Type' ? input.selectOption(value) : input.fill(value))
  }
  await button(page.getByRole('dialog'), 'Preview').click()
}

async function save(page: Page): Promise<void> {
  await button(page, 'Save').click()
  await page.getByText('Saved.', { exact: true }).waitFor()
}

// First, because the stored episodes resolve within minutes.
test('an episode shows its traces, and can be closed', async () => {
  await putSet('a', { name: 'anomalies', type: 'anomaly' })
  const failed = span(Date.now(), { service: 'shop', name: 'pay', kind: KIND.server, error: 'declined' })
  const episodes = async () => JSON.parse(await api('a', 'GET', 'anomalies')).episodes
  await expect.poll(episodes).toHaveLength(3)
  await send(backend.receiver, [failed], 'a')
  const page = await open('a', 'sampling/anomalies')
  await page.getByRole('link', { name: 'Anomalies 3 open' }).waitFor()
  const episode = page
    .getByRole('list', { name: 'Episodes' })
    .getByRole('listitem')
    .filter({ hasText: 'error rate of shop: pay' })
  await episode.first().waitFor()
  for (const collapsed of await episode.getByRole('button', { expanded: false }).all())
    await collapsed.click()
  await vi.waitFor(async () => {
    await button(page, 'Refresh').click()
    await episode.locator(`table a[href*="${failed.traceId}"]`).first().waitFor({ timeout: 1000 })
  }, WAIT)
  await expect.poll(() => episode.locator('.trace-links a').count()).toBeGreaterThan(0)
  await button(episode, 'Close episode').click()
  await page.getByRole('link', { name: 'Anomalies 2 open' }).waitFor()
  await texts(episode.locator('.badge').first()).toEqual(['closed'])
  await expectAccessible(page)
})

test('the page shows input and kept by policy, with names as text', async () => {
  const page = await open('shop', 'sampling')
  await texts(page.locator('.state > p')).toEqual(like('30 % kept: 60 of 200 traces'))
  await texts(page.getByRole('list', { name: 'Kept by policy' }).getByRole('listitem')).toEqual([
    'floor 40',
    `${MARKUP} 20`,
  ])
  await texts(rows(page, 'Policies')).toEqual([
    `${MARKUP} status_code status is ERROR enforce 20 33.3 % of kept Edit Delete`,
    'floor probabilistic 25 % at random enforce 40 66.7 % of kept Edit Delete',
  ])
  await expect.poll(() => page.locator('main img, .estimated').count()).toBe(0)
  await button(page, 'Bytes').click()
  await texts(page.locator('.estimated')).toHaveLength(3)
  await button(page, 'Try on recent traces').click()
  await texts(rows(page, 'Preview by policy')).toEqual([`${MARKUP} 20 20 20`, 'floor 200 40 40'])
  await expectAccessible(page)
})

test('a tenant without policies previews the defaults, and nothing changes until it saves', async () => {
  const page = await open('fresh', 'sampling')
  await page.getByRole('heading', { name: 'Sampling is off: every trace is stored' }).waitFor()
  await page.getByLabel('Keep about').fill('10')
  await page.keyboard.press('Enter')
  await page.getByText('Tried on 200 stored traces').waitFor()
  await page.getByText('Saving turns sampling on').waitFor()
  expect(await policiesOf('fresh')).toEqual([])
  await save(page)
  expect(JSON.parse(await api('fresh', 'GET', 'policy-set')).randomness).toBe('hash')
  expect((await policiesOf('fresh')).at(-1)).toMatchObject({
    type: 'volumetric',
    body: { sampling_percentage: 10 },
  })
  await page.getByRole('link', { name: 'Anomalies' }).click()
  await page.getByText('Warming up').waitFor()
})

test('errors stand at their fields, and a draft is previewed and saved as one version', async () => {
  const page = await open('edits', 'sampling')
  const notes = page.locator('.field:has([aria-invalid="true"])')
  await button(page, 'Add a policy').press('Enter')
  await submit(page, { Name: 'slow', Percentage: '150', 'Traces per second': 'many' })
  await texts(notes).toEqual(like(/^Percentage .*not in the range/, /^Traces per second .*expected a number/))
  await texts(page.locator('.field:focus-within')).toEqual(like(/^Percentage/))
  await submit(page, { Type: 'traceql_condition', Query: '{ duration > }', 'Traces per second': '' })
  await texts(notes).toEqual(like(/^Query .*col 14/))
  await submit(page, { Name: 'floor', Query: '{ duration > 2s }' })
  await texts(notes).toEqual(like(/^Name another policy has this name/))
  await submit(page, { Name: 'slow' })
  await page.getByRole('dialog').waitFor({ state: 'detached' })
  await texts(rows(page, 'Preview totals').first()).toEqual(['Traces 200 60 80 40 % 20 0'])
  await button(page, 'Delete floor').click()
  await texts(rows(page, 'Preview totals').first()).toEqual(['Traces 200 60 40 20 % 20 40'])

  // The draft survives a look at a trace that it would gain.
  await region(page, 'Preview').getByRole('link').first().click()
  await page.getByRole('heading', { name: 'job 1' }).waitFor()
  await page.goBack()
  await page.getByText('added slow, deleted floor').waitFor()
  await save(page)
  expect(JSON.parse(await api('edits', 'GET', 'policy-set'))).toMatchObject({
    version: 2,
    decision: { wait: '200ms' },
    policies: [ERRORS, { name: 'slow', type: 'traceql_condition', body: { query: '{ duration > 2s }' } }],
  })
})

test("a version conflict loses nobody's changes", async () => {
  const large =
    '{"name": "id", "type": "numeric_attribute", "body": {"key": "id", "min_value": 9007199254740993}}'
  await putSet('conflict', SLOW, FLOOR)
  await api('conflict', 'POST', 'policies', large)
  const page = await open('conflict', 'sampling')
  await button(page, 'Edit slow').click()
  await button(page, 'As JSON').click()
  await submit(page, { JSON: '{"name": ' })
  await page.locator('textarea[aria-invalid="true"]').waitFor()
  expect(await findings(page)).toEqual([])
  await submit(page, { JSON: JSON.stringify({ ...SLOW, body: { threshold_ms: 500 } }) })
  await button(page, 'Settings').click()
  await submit(page, { 'Decision wait': '3s' })
  await page.getByText('changed slow, changed the settings').waitFor()

  await api('conflict', 'POST', 'policies', ERRORS)
  await button(page, 'Save').click()
  await texts(page.getByRole('alert')).toEqual(
    like(`Version 3 was saved while you were editing: added ${MARKUP}.`),
  )
  expect((await policiesOf('conflict'))[0]).toMatchObject(SLOW)
  await button(page, 'Merge my changes').click()
  await save(page)
  const stored = await api('conflict', 'GET', 'policy-set')
  expect(stored).toContain('9007199254740993')
  expect(JSON.parse(stored)).toMatchObject({
    decision: { wait: '3s' },
    policies: [{ body: { threshold_ms: 500 } }, FLOOR, { name: 'id' }, ERRORS],
  })
})

test('a rollback is reviewed first, and does not overwrite an unseen version', async () => {
  await sampleTraffic('history', ERRORS, FLOOR)
  await putSet('history', ERRORS)
  const page = await open('history', 'sampling')
  const version = (number: number): Locator =>
    region(page, 'History')
      .getByRole('listitem')
      .filter({ hasText: new RegExp(`^Version ${number} `) })
  await button(page, 'Earlier versions').click()
  await button(version(1), 'Review rollback').click()
  await page.getByText('Restores floor: 25 % at random').waitFor()
  await texts(rows(page, 'Preview totals').first()).toEqual(['Traces 200 20 60 30 % 40 0'])
  await expectAccessible(page)

  await putSet('history', ERRORS, SLOW)
  await button(page, 'Roll back to version 1').click()
  await page.getByText('nothing was rolled back').waitFor()
  await page.getByText('Deletes slow').waitFor()
  expect(await policiesOf('history')).toMatchObject([ERRORS, SLOW])
  await button(page, 'Roll back to version 1').click()
  await page.getByText('Rolled back.', { exact: true }).waitFor()
  expect(await policiesOf('history')).toMatchObject([ERRORS, FLOOR])

  await button(version(0), 'Review rollback').click()
  await page.getByText('Rolling back turns sampling off').waitFor()
  await button(page, 'Roll back to version 0').click()
  await page.getByRole('heading', { name: 'Sampling is off: every trace is stored' }).waitFor()
})

test('recommendations are previewed, applied and dismissed', async () => {
  const page = await open('advice', 'sampling')
  const item = (rule: string): Locator =>
    region(page, 'Recommendations').getByRole('listitem').filter({ hasText: rule })
  await button(item('at random'), 'Dismiss').click()
  await page.getByText('Dismissed.').waitFor()
  await button(item('status is ERROR'), 'Preview').click()
  await texts(rows(page, 'Preview totals').first()).toEqual(like(/^Traces 200 20 /))
  await button(item('status is ERROR'), 'Apply').click()
  await texts(rows(page, 'Policies')).toEqual(like('duration > 2 s', 'status is ERROR'))
  await page.reload()
  await page.locator('[aria-label="Recommendations"][aria-busy="false"]').waitFor()
  await expect.poll(() => item('at random').or(item('status is ERROR')).count()).toBe(0)
})

test('a dropped trace is found before sampling, explained and pinned', async () => {
  const page = await open('shop', 'overview')
  await texts(page.locator('.state [role=status]')).toEqual(like('≈ 180 spans (60 stored)'))
  await texts(page.locator('h2 .estimated')).toHaveLength(5)
  await button(page, 'Before sampling').click()
  await texts(page.locator('.state [role=status]')).toEqual(like(/^200 requests to/))
  // On a slow machine the traffic has ended over a minute ago, and the page rightly says so.
  const marks = page.locator('.estimated, .stale, .notice', { hasNotText: 'cover the time that has data' })
  await texts(marks).toEqual([])

  await page.goto(`${url}#/search?${new URLSearchParams({ tenant: 'shop', q: '{ name = "job 2" }' })}`)
  await button(page, 'Search dropped traces too').click()
  await texts(page.locator('.result-head [role=status]')).toEqual(['20 traces'])
  await texts(page.locator('.filter')).toEqual(['name = "job 2"'])
  await region(page, 'Traces').getByRole('link', { name: 'job 2' }).first().click()
  const decision = region(page, 'Sampling decision').getByRole('status')
  await texts(decision).toEqual(like('Dropped It had a 25 % chance to be kept.'))
  await button(page, 'Why?').click()
  await texts(rows(page, 'Votes')).toEqual([
    `${MARKUP} no match status_code`,
    'floor keep 25 % probabilistic',
  ])
  await button(page, 'Pin').click()
  await texts(decision).toEqual(like(/^Pinned/))
  await page.goto(`${url}#/trace/${traceId(8)}?tenant=shop`)
  await texts(decision).toEqual([
    'Kept By policy “floor”, with a probability of 25 %: it counts as 4 traces in metrics.',
  ])
  await page.goto(`${url}#/search?${new URLSearchParams({ tenant: 'shop', q: '{ name = "job 2" }' })}`)
  await texts(page.locator('.result-head [role=status]')).toEqual(['1 stored trace'])
})

test('readers are told which scope they lack', async () => {
  const adaptive_traces = { decision: { wait: '200ms' }, policies: [FLOOR] }
  const guarded = await startBackend({ config: { gateway: { enabled: true }, adaptive_traces } })
  const front = await startFront({ dist, backend: guarded.url })
  stops.push(front.close, guarded.stop)
  const token = (name: string, scope: string): Promise<string> =>
    createToken(guarded, name, { scopes: ['traces:read', scope], realms: [{ tenant: 'single-tenant' }] })
  const [reader, viewer] = [
    await token('reader', 'traces:write'),
    await token('viewer', 'adaptive-traces:read'),
  ]
  await send(guarded.receiver, traffic(), undefined, reader)

  const page = await openPage(`#/trace/${traceId(2)}`, {}, front.url)
  const refused: string[] = []
  page.on('response', (response) => response.status() === 403 && refused.push(response.url()))
  const sampling = page.getByRole('link', { name: 'Sampling', exact: true })
  await pasteToken(page, reader)
  await texts(region(page, 'Sampling decision')).toEqual(like('needs the scope adaptive-traces:read'))
  await sampling.click()
  await page.getByRole('heading', { name: 'Sampling needs the scope adaptive-traces:read' }).waitFor()

  await page.getByRole('button', { name: 'Log out' }).click()
  await pasteToken(page, viewer)
  await page.getByText('Read only: changes and previews need the scope adaptive-traces:admin').waitFor()
  await button(page, 'View floor').click()
  await expect.poll(() => page.getByLabel('Percentage', { exact: true }).isEditable()).toBe(false)
  await page.keyboard.press('Escape')
  await region(page, 'Recommendations').getByRole('listitem').first().waitFor()
  await texts(page.getByRole('button', { name: /^(Add|Edit|Delete|Apply|Dismiss|Preview|Try)/ })).toEqual([])
  await page.goto(`${front.url}#/trace/${traceId(2)}`)
  await texts(region(page, 'Sampling decision')).toEqual(
    like(/Dropped .* Pinning needs the scope adaptive-traces:admin/),
  )
  expect(refused).toEqual([])
})
