// The trace view, on a server of its own that has tenants.
import { gzipSync } from 'node:zlib'
import type { Page } from 'playwright-core'
import { beforeAll, expect, test } from 'vitest'
import { dist, startBackend } from '../dev/backend.mjs'
import { DETAILED, detailedTraces, spanId } from '../dev/detailed.mjs'
import { JAEGER, ZIPKIN } from '../dev/foreign.mjs'
import { startFront } from '../dev/front.mjs'
import { otlpRequest, send } from '../dev/otlp.mjs'
import { findings } from './axe'
import { usePages } from './pages'

const openPage = usePages()
const spans = detailedTraces(Date.now())
let backend: Awaited<ReturnType<typeof startBackend>>
let url = ''

beforeAll(async () => {
  backend = await startBackend({
    tenants: true,
    config: {
      explorer: {
        links: [{ name: 'Release', url: 'https://ci.example/{service}/{resource.service.version}' }],
      },
    },
    overrides: {
      green: { ingestion: { max_attribute_bytes: 100, rate_limit_bytes: 1e9, burst_size_bytes: 1e9 } },
    },
  })
  const front = await startFront({ dist, backend: backend.url })
  url = front.url
  await Promise.all(['blue', 'green'].map((tenant) => send(backend.receiver, spans, tenant)))
  return async () => {
    front.close()
    await backend.stop()
  }
})

const open = (path: string, query = '', options: Parameters<typeof openPage>[1] = {}) =>
  openPage(`#/${path}?tenant=blue&${query}`, options, url)
const side = (page: Page) => page.locator('#span-details')
const selected = (page: Page, name: string) => side(page).getByRole('heading', { level: 2, name }).waitFor()
const titled = (page: Page, name: string) => page.getByRole('heading', { level: 1, name }).waitFor()
const focused = (page: Page) => page.locator('#spans:focus').waitFor()
const find = (page: Page) => page.getByRole('searchbox', { name: 'Find in this trace' })

async function submit(page: Page, text: string) {
  const box = page.getByRole('search').getByRole('searchbox')
  await box.fill(text)
  await box.press('Enter')
}

test('self time leaves out an asynchronous child, and links lead both ways', async () => {
  const page = await open(`trace/${DETAILED.producer}`)
  await side(page).getByText('Self time10 ms').waitFor()
  const consumer = page
    .getByRole('region', { name: 'Linked from' })
    .getByRole('link', { name: 'orders process' })
  await consumer.waitFor()
  expect(await findings(page)).toEqual([])
  await consumer.click()
  await selected(page, 'orders process')
  await page.getByRole('button', { name: 'Find spans that link to this one' }).click()
  await page.getByText('No span links to this one').waitFor()
  await page.getByRole('region', { name: 'Links to' }).getByRole('link').click()
  await selected(page, 'orders publish')
})

test('stack traces, SQL and JSON are formatted, and a truncated value says so', async () => {
  const page = await open(`trace/${DETAILED.failed}`)
  const value = (key: string) =>
    page.locator('.attributes > div', { has: page.getByText(key, { exact: true }) })
  await value('exception.cause.stacktrace').getByText('2,048 bytes of max_attribute_bytes').waitFor()
  await expect.poll(() => page.locator('.truncated').count()).toBe(1)
  await expect
    .poll(() => page.getByRole('link', { name: 'Release' }).getAttribute('href'))
    .toBe('https://ci.example/cart/2.4.0')
  const stack = value('exception.stacktrace')
  await expect.poll(() => stack.innerText()).toMatch(/step3.*\nShow 14 more lines\n.*step18[^]*Caused by/)
  await stack.getByRole('button', { name: 'Show 14 more lines' }).click()
  await stack.getByText('step10').waitFor()
  await expect.poll(() => value('db.query.text').innerText()).toMatch(/\nFROM cart c \nLEFT JOIN/)
  await expect.poll(() => value('cart.state').innerText()).toContain('\n  "id": 4611686018427387905,\n')
  await expect.poll(() => value('cart.items').innerText()).toContain('[1,2,3]')
  expect(await findings(page)).toEqual([])
  await page.getByRole('button', { name: 'Raw' }).click()
  await value('cart.state').getByText('{"id":4611686018427387905,').waitFor()
  await page.getByRole('link', { name: 'Status', exact: true }).click()
  await page.getByText(/\d+ attributes exceeded max_attribute_bytes \(2,048 bytes/).waitFor()
})

test("the limit is the tenant's own", async () => {
  const page = await open(`trace/${DETAILED.failed}`, 'tenant=green')
  await page.getByText('100 bytes of max_attribute_bytes').first().waitFor()
  await page.goto(`${url}#/trace/${DETAILED.failed}?tenant=blue`)
  await page.getByText('2,048 bytes of max_attribute_bytes').waitFor()
})

test('a conversation is shown up to where it was truncated, in a panel that can be resized', async () => {
  const page = await open(`trace/${DETAILED.chat}`, '', { colorScheme: 'dark' })
  const conversation = page.getByRole('region', { name: 'Conversation' })
  await conversation.getByRole('listitem').nth(2).getByText('max_attribute_bytes').waitFor()
  await expect
    .poll(() => conversation.locator('.role b').allTextContents())
    .toEqual(['user', 'assistant', 'tool', 'assistant'])
  await expect
    .poll(() => conversation.innerText())
    .toMatch(/4,211 input tokens[^]*<img src=x>[^]*Tool call: find_order[^]*tomorrow.\nAnything/)
  expect(await findings(page)).toEqual([])
  await page.getByRole('separator', { name: 'Size of the span details' }).hover()
  await page.mouse.down()
  await page.mouse.move(1360 / 2, 500)
  await page.mouse.up()
  await page.locator('[aria-valuenow="50"]').press('ArrowLeft')
  await page.locator('[aria-valuenow="55"]').waitFor()
  await page.getByRole('separator', { name: 'Width of the names' }).press('End')
  await page.getByRole('button', { name: 'Details of the trace' }).click()
  await page.reload()
  await conversation.waitFor()
  await expect
    .poll(async () => (await page.locator('.name').first().boundingBox())?.width)
    .toBeGreaterThan(450)
  await expect.poll(async () => (await page.locator('.grid').boundingBox())?.y).toBeLessThan(140)
  await page.getByRole('main').getByText(DETAILED.chat).waitFor()
  await expect.poll(async () => (await side(page).boundingBox())?.width).toBeCloseTo(1360 * 0.55, 0)
})

test('the flame graph merges equal calls, and works by keyboard', async () => {
  const page = await open(`trace/${DETAILED.failed}`)
  await page.getByRole('button', { name: 'Flame graph' }).click()
  const prices = page.getByRole('treeitem', { name: /GET price ×6/ })
  await expect.poll(() => prices.getAttribute('title')).toContain('6 spans, duration 540 ms')
  await focused(page)
  for (const key of ['ArrowUp', 'ArrowUp', 'ArrowRight', '+']) {
    const before = await page.getByRole('tree').innerHTML()
    await page.keyboard.press(key)
    await expect.poll(() => page.getByRole('tree').innerHTML()).not.toBe(before)
  }
  await selected(page, 'GET price')
  await expect.poll(() => page.getByRole('treeitem').count()).toBe(3)
  await page.getByRole('button', { name: 'Reset zoom' }).click()
  await page.getByRole('treeitem', { name: /SELECT cart/ }).click()
  await selected(page, 'SELECT cart')
  expect(await findings(page)).toEqual([])
  await page.setViewportSize({ width: 360, height: 740 })
  await expect.poll(() => page.locator('main').evaluate((main) => main.scrollWidth)).toBeLessThanOrEqual(360)
})

test('pasted IDs lead to their trace, whose tree has the focus', async () => {
  const page = await open('trace')
  await submit(page, `request_id=${'f'.repeat(32)} trace_id=${DETAILED.skewed} msg="boom"`)
  await selected(page, 'tap buy')
  await focused(page)
  await page.keyboard.press('ArrowDown')
  await selected(page, 'POST /buy')
  for (const [text, name] of [
    ['0bcdef0123456789', '64-bit ID'],
    [Buffer.from(DETAILED.chat, 'hex').toString('base64'), 'chat model-x'],
    [`12:01 ${'f'.repeat(32)} ${DETAILED.consumer} boom`, 'orders process'],
    [spanId(21), 'audit process'],
  ] as const) {
    await submit(page, text)
    await selected(page, name)
  }
  await submit(page, 'duration > soon')
  await page.getByRole('alert').getByText('a number and a unit').waitFor()
  await submit(page, 'mailer')
  await page.waitForURL(/q=.*service.name.*mailer/)
})

test('find takes conditions, a service and text', async () => {
  const page = await open(`trace/${DETAILED.failed}`)
  for (const [text, matches] of [
    ['duration > 2s', 4],
    ['service.version=2.4.0', 2],
    ['pricing', 6],
    ['{ span.cart.items = 2 && status = error }', 1],
    ['kind=client', 2],
    ['c.id = $1', 1],
  ] as const) {
    await find(page).fill(text)
    await page
      .locator('.find')
      .getByText(new RegExp(`of ${matches}$`))
      .waitFor()
  }
  await find(page).fill('duration > 2')
  await page.getByRole('alert').getByText('a number and a unit').waitFor()
})

test('a copied link has the tenant, the zoom, the find text and the critical path', async () => {
  const page = await open(`trace/${DETAILED.failed}`, '', {
    permissions: ['clipboard-read', 'clipboard-write'],
  })
  await find(page).fill('cart.state')
  await page.getByText('1 of 1').waitFor()
  await page.getByRole('button', { name: 'Critical path', exact: true }).click()
  await page.getByRole('button', { name: 'Zoom in' }).click()
  await page.getByRole('button', { name: 'Copy link' }).click()
  const copied = () => page.evaluate(() => navigator.clipboard.readText())
  await expect.poll(copied).toContain('zoom=')
  const other = await openPage('', {}, await copied())
  await other.getByText('1 of 1').waitFor()
  await other.getByRole('button', { name: 'Critical path', pressed: true }).waitFor()
  const axis = await page.locator('.axis').textContent()
  await expect.poll(() => other.locator('.axis').textContent()).toBe(axis)
  await other.getByRole('button', { name: 'Reset zoom' }).waitFor()
})

test('a comparison has resource attributes and names a failure once', async () => {
  const page = await open(`trace/${DETAILED.failed}`, `with=${DETAILED.sound}`)
  const resources = page.getByRole('table', { name: 'Resource attributes' }).locator('tbody')
  await expect.poll(() => resources.innerText()).toBe('service.version cart\t2.4.0\t2.3.9')
  const rows = page.getByRole('table', { name: 'Spans that differ' }).locator('tbody')
  await expect
    .poll(() => rows.innerText())
    .toMatch(/SELECT cart[^]*Failed only in this trace, propagated to 3 parent spans/)
  await expect.poll(() => rows.locator('tr').count()).toBe(1)
  expect(await findings(page)).toEqual([])
  await page.getByRole('link', { name: 'Open it' }).click()
  await page.getByRole('treegrid').getByText('920 ms').waitFor()
})

test('files are read in any format, and their traces listed', async () => {
  const page = await open('trace')
  const choose = async (name: string, content: string | Buffer) => {
    await page.getByRole('link', { name: 'Open a trace file' }).click()
    await titled(page, 'Open a trace')
    await page.locator('input[type=file]').setInputFiles({ name, mimeType: '', buffer: Buffer.from(content) })
  }
  const lines = spans.map((span) => JSON.stringify(otlpRequest([span]))).join('\r\n')
  await choose('all.jsonl.gz', gzipSync(Buffer.from(`\ufeff${lines}`, 'utf16le')))
  await titled(page, '7 traces in all.jsonl.gz')
  expect(await findings(page)).toEqual([])
  await page.getByRole('link', { name: 'orders process' }).click()
  await page.getByRole('region', { name: 'Links to' }).getByRole('link').click()
  await selected(page, 'orders publish')
  await page.getByRole('link', { name: '7 traces' }).click()
  await titled(page, '7 traces')

  const fromApi = async (path: string, accept: string) => {
    const headers = { accept, 'X-Scope-OrgID': 'blue' }
    return Buffer.from(
      await (await fetch(`${backend.url}/api/${path}/${DETAILED.skewed}`, { headers })).arrayBuffer(),
    )
  }
  const otlp = await fromApi('traces', 'application/protobuf')
  const length = Buffer.alloc(4)
  length.writeUInt32BE(otlp.length)
  for (const [name, content, child] of [
    ['jaeger.json', JSON.stringify(JAEGER), 'load cart'],
    ['zipkin.json', JSON.stringify(ZIPKIN), 'load cart'],
    ['otlp.pb', otlp, 'POST /buy'],
    ['exporter.pb', Buffer.concat([length, otlp]), 'POST /buy'],
    ['v2.pb', await fromApi('v2/traces', 'application/protobuf'), 'POST /buy'],
    ['llm.json', await fromApi('v2/traces', 'application/vnd.grafana.llm'), 'POST /buy'],
  ] as const) {
    await choose(name, content)
    await page.getByText(`from ${name}`).waitFor()
    await page.getByRole('row', { level: 2, name: child }).waitFor()
  }
  await choose('cut.json', lines.slice(0, 99))
  await page.getByRole('alert').getByText('cut.json is truncated').waitFor()
})

test('clock skew is marked in the header and the row; times name their zone; colours last', async () => {
  const page = await open(`trace/${DETAILED.skewed}`, '', { timezoneId: 'Asia/Kolkata' })
  await page.getByRole('row', { name: /POST \/buy.*clock skew/ }).waitFor()
  await expect
    .poll(() => page.locator('.numbers').textContent())
    .toMatch(/^300 msClock skew: shop is at least 5 s behind.* UTC\+05:30/)
  await page.getByRole('button', { name: 'Local', exact: true }).click()
  await page
    .locator('.numbers')
    .getByText(/\d UTC \(/)
    .waitFor()
  // Both names have the same hash, so the one that comes second gets another colour.
  const call = (name: string, services: string[]) => {
    const made = spans.slice(0, 2).map((span, i) => ({ ...span, service: services[i] ?? '' }))
    return { name, mimeType: '', buffer: Buffer.from(JSON.stringify(otlpRequest(made))) }
  }
  const colours: (string | null)[] = []
  for (const file of [call('a', ['Aa', 'BB']), call('b', ['BB', 'Aa'])]) {
    await page.goto('about:blank')
    await page.goto(`${url}#/trace`)
    await page.locator('input[type=file]').setInputFiles(file)
    for (const service of ['Aa', 'BB'])
      colours.push(await page.locator('.name', { hasText: service }).getAttribute('class'))
  }
  expect(colours[0]).not.toBe(colours[1])
  expect(colours.slice(2)).toEqual(colours.slice(0, 2))
})

test('a partial trace says so, also if it has no spans', async () => {
  const page = await open(`trace/${DETAILED.sound}`, 'part=1')
  await page.getByText('Partial trace: spans are missing. Trace filtered').waitFor()
  await page.route('**/api/v2/traces/*', (route) =>
    route.fulfill({ json: { trace: {}, status: 'PARTIAL', message: 'Could not read block 7' } }),
  )
  await submit(page, DETAILED.chat)
  await page.getByText('the trace may exist: Could not read block 7').waitFor()
})

test('when the server stops, the page says when it was last seen', async () => {
  const front = await startFront({ dist, backend: backend.url })
  const page = await openPage('#/trace?tenant=blue', {}, front.url)
  try {
    await page.clock.install()
    await page.getByRole('link', { name: 'Status', exact: true }).click()
    await titled(page, 'Ready')
  } finally {
    front.close()
  }
  await page.clock.fastForward(10_000)
  await titled(page, 'Unreachable, last seen at')
  await submit(page, DETAILED.chat)
  await page.locator('.ready').waitFor({ state: 'detached' })
  await page.getByRole('alert').getByText('No answer from the server').waitFor()
})
