// Traces that are not loaded whole. The server's limit for a lookup is low, so that they need not be large.
import type { Page } from 'playwright-core'
import { beforeAll, expect, test } from 'vitest'
import { agentTrace } from '../dev/agent.mjs'
import { dist, startBackend } from '../dev/backend.mjs'
import { spanId } from '../dev/detailed.mjs'
import { startFront } from '../dev/front.mjs'
import { send, type Span } from '../dev/otlp.mjs'
import { findings } from './axe'
import { expectAccessible, texts } from './fixture'
import { usePages } from './pages'

const openPage = usePages()
const [JOB, GROWING, AGENT, CHAT] = ['b1', 'b2', 'b3', 'b4'].map((id) => id.repeat(16)) as [
  string,
  string,
  string,
  string,
]
const start = Date.now() - 600_000
let backend: Awaited<ReturnType<typeof startBackend>>
let url = ''

const step = (traceId: string, n: number, parent: number, name: string, more: Partial<Span> = {}): Span => ({
  traceId,
  spanId: spanId(n),
  parentSpanId: parent ? spanId(parent) : '',
  service: 'batch',
  name,
  start: start + n,
  ms: 1,
  ...more,
})

/** 1,000 items, of which a late one fails. */
const job = (id: string): Span[] => [
  step(id, 1, 0, 'nightly job', { ms: 2000 }),
  step(id, 2, 1, 'prepare', {
    attributes: { 'app.body': `${'é'.repeat(600_000)} the end`, 'app.cut': 'x'.repeat(20_000) },
  }),
  ...Array.from({ length: 1000 }, (_, i) => step(id, 10 + i, 1, 'item')),
  step(id, 1100, 900, 'write row', { service: 'db', error: 'disk full', ms: 50 }),
]

beforeAll(async () => {
  backend = await startBackend({
    overrides: {
      'single-tenant': {
        read: { max_bytes_per_trace_response: 30_000 },
        ingestion: {
          rate_limit_bytes: 1e9,
          burst_size_bytes: 1e9,
          max_long_attribute_bytes: 1e6,
          attribute_limits: [
            { keys: ['app.cut'], max_bytes: 10_000 },
            { keys: ['app.*'], max_bytes: 2e6 },
          ],
        },
      },
    },
  })
  const front = await startFront({ dist, backend: backend.url })
  url = front.url
  await send(backend.receiver, [
    ...job(JOB),
    ...job(GROWING),
    ...agentTrace({ traceId: AGENT, start, format: 'genai', turns: 105, bytes: 300, tools: true }),
    ...agentTrace({ traceId: CHAT, start, format: 'openinference', turns: 3, bytes: 50, tools: true }),
  ])
  return async () => {
    front.close()
    await backend.stop()
  }
})

const open = (path: string) => openPage(`#/trace/${path}`, {}, url)
const side = (page: Page) => page.locator('#span-details')
const selected = (page: Page, name: string) => side(page).getByRole('heading', { level: 2, name }).waitFor()
const names = (page: Page) => texts(page.locator('.row .name'))
const rowCount = (page: Page, rows: number) => page.locator(`#spans[aria-rowcount="${rows + 1}"]`).waitFor()

/** The marked text of the current match can be seen. */
const inSight = (page: Page, text: string) =>
  expect
    .poll(() =>
      page.locator('.current mark').evaluate((mark) => {
        const { x, y } = mark.getBoundingClientRect()
        return document.elementFromPoint(x + 2, y + 2)?.textContent
      }),
    )
    .toBe(text)

test('a cut trace opens folded, and is read by keyboard', async () => {
  const page = await open(JOB)
  await page.locator('.numbers').getByText('1,003 spans').waitFor()
  await names(page).toEqual(['nightly job batch', 'prepare batch', '×1,000 item batch 1 error +1'])
  await page.locator('#spans:focus').waitFor()
  for (const key of ['End', 'ArrowRight']) await page.keyboard.press(key)
  await rowCount(page, 204)
  await page.keyboard.press('End')
  await page.locator('.row.active', { hasText: 'Show more (800 not loaded)' }).waitFor()
  await page.keyboard.press('Enter')
  await rowCount(page, 404)
  await side(page).getByText(spanId(210)).waitFor()
  await page.keyboard.press('e')
  await side(page).getByText('disk full').waitFor()
  await page.waitForURL(new RegExp(`span=${spanId(1100)}`))
  await expect.poll(() => page.locator('.row.active').getAttribute('aria-level')).toBe('4')
  await expectAccessible(page)
})

test('links, lists and matches lead to spans, whose long values load by range', async () => {
  const page = await open(`${JOB}?span=${spanId(1100)}`)
  await selected(page, 'write row')
  await texts(page.getByText(/Show more/)).toEqual([
    'Show more (890 not loaded)',
    'Show more (109 not loaded)',
  ])
  await texts(page.getByRole('region', { name: 'Critical path' }).getByRole('button')).toContain(
    'item ×1,000 50 %',
  )
  await page
    .getByRole('region', { name: 'Slowest spans' })
    .getByRole('button', { name: /nightly job/ })
    .click()
  await selected(page, 'nightly job')
  await page.getByRole('searchbox', { name: 'Find in this trace' }).fill('PREP')
  await page.keyboard.press('Enter')
  await page.getByRole('region', { name: 'Matches' }).getByRole('button').click()
  await side(page).getByText('10,000 bytes of max_long_attribute_bytes or attribute_limits').waitFor()
  const body = side(page).locator('.attributes > div', { hasText: 'app.body' })
  for (const name of ['Load 1 MiB more', 'Load the rest', 'Show 600,008 characters'])
    await body.getByRole('button', { name }).click()
  await expect
    .poll(() => body.locator('dd').first().textContent())
    .toBe(`${'é'.repeat(600_000)} the end Show less`)
  await page.goto(`${url}#/trace/${JOB}?span=${spanId(5000)}`)
  await page.getByRole('alert').getByText('span not found').waitFor()
})

test('a trace that grows says so', async () => {
  const page = await open(`${GROWING}?load=outline`)
  await selected(page, 'nightly job')
  await send(backend.receiver, [step(GROWING, 1500, 1, 'clean up')])
  await page.getByRole('region', { name: 'Errors' }).getByRole('button').click()
  await page.getByText('This trace has grown by 1 span').getByRole('button', { name: 'Reload' }).click()
  await page.locator('.numbers').getByText('1,004 spans').waitFor()
})

test('a long conversation shows each message once, from a small part of its bytes', async () => {
  const page = await open(AGENT)
  const bodies: Promise<number>[] = []
  page.on('response', (response) => {
    if (response.url().includes('/spans?'))
      bodies.push(
        response.body().then(
          ({ length }) => length,
          () => 0,
        ),
      )
  })
  await page.getByRole('button', { name: 'Conversation' }).click()
  await page.getByRole('button', { name: 'Show later calls' }).waitFor()
  await texts(page.locator('.totals tbody tr')).toEqual(['model-x 111,300 1,050'])
  // The text is in a call that is not loaded yet, and in the prompts after it.
  await page.getByRole('searchbox', { name: 'Find in this trace' }).fill('answer 102.')
  await page.getByText('1 of 1', { exact: true }).waitFor()
  await inSight(page, 'Answer 102.')
  await page.getByRole('button', { name: '1 failed' }).click()
  await texts(page.locator('.turn:has-text("104. chat") + .current')).toEqual([
    'find_order tool · 80 ms order service timed out',
  ])
  const said = (await page.locator('.turns .part').allTextContents()).map((text) => text.split(' <b>')[0])
  const turns = Array.from({ length: 105 }, (_, i) => [`Question ${i + 1}.`, `Answer ${i + 1}.`])
  expect(said).toEqual(['Be brief.', ...turns.flat()])
  // The prompts have 4 MB.
  expect((await Promise.all(bodies)).reduce((a, b) => a + b)).toBeLessThan(1_000_000)
  await page.getByRole('button', { name: '2. chat model-x', exact: true }).click()
  await side(page).getByText('Answer 2.').waitFor()
})

test('a short conversation is read from the lookup alone', async () => {
  const page = await open(`${CHAT}?panel=conversation`)
  await texts(page.locator('.turns .role b')).toEqual([
    'system',
    ...Array(3).fill(['user', 'assistant']).flat(),
  ])
  await expect
    .poll(() => page.locator('.turn h2').last().innerText())
    .toContain('model-x · 60 input tokens · 10 output tokens · 900 ms · 5 earlier messages')
  await expect.poll(() => page.getByRole('button', { name: 'Flame graph' }).count()).toBe(1)
  await texts(page.locator('.totals > *')).toEqual([
    'Model Input tokens Output tokens model-x 120 30',
    '3 calls to models; 3 tool calls, 240 ms together; 1 failed',
  ])
  await page.locator('.turn:has-text("2. chat") + .step').getByText('order service timed out').waitFor()
  await page.getByRole('searchbox', { name: 'Find in this trace' }).fill('question')
  await page.getByText('1 of 3').waitFor()
  await page.keyboard.press('Shift+Enter')
  await page.getByText('3 of 3', { exact: true }).waitFor()
  await inSight(page, 'Question')
  await side(page).getByText('Answer 3.').waitFor()
  expect(await findings(page)).toEqual([])
})
