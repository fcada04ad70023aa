// What people come for, done as they would do it.
import { readFile } from 'node:fs/promises'
import { expect, test } from 'vitest'
import { ODD } from '../dev/odd.mjs'
import { findings } from './axe'
import { texts } from './fixture'
import { usePages } from './pages'

const open = usePages()
const SLOW_PAYMENT = '#/search?q=' + encodeURIComponent('{ name = "POST /checkout" && duration > 1s }')

test('1: is tracing working at all', async () => {
  const page = await open('')
  await page
    .getByText(/requests to \d+ services/)
    .first()
    .waitFor()
  await expect
    .poll(() => page.getByRole('list', { name: 'Requests per second' }).textContent())
    .toContain('web')
})

test('2: why was this request slow', async () => {
  const page = await open(SLOW_PAYMENT)
  await page.locator('.results .root').first().click()
  await page.getByRole('treegrid').waitFor()
  // The charge is 89 to 100 % of the shop's slow traces.
  await expect
    .poll(() => page.locator('.waited').textContent())
    .toMatch(/POST acme-pay.example\/charge (?:89|9\d|100)/)
  await page.getByRole('button', { name: 'Critical path', exact: true }).click()
  await expect.poll(() => page.getByRole('treegrid').textContent()).toContain('acme-pay')
})

test('3: which attribute do the slow ones share', async () => {
  const page = await open('')
  // The charts push the heat map down as they load.
  await page.locator('.legend').nth(3).waitFor()
  const area = page.locator('.heat-area')
  const box = await area.boundingBox()
  if (!box) throw new Error('no heat map')
  await page.mouse.move(box.x + 1, box.y + 2)
  await page.mouse.down()
  await page.mouse.move(box.x + box.width - 2, box.y + 40, { steps: 4 })
  await page.mouse.up()
  const differences = page.getByRole('region', { name: 'Differences' })
  await differences.getByText('acme-pay').first().waitFor()
  await differences.getByRole('button', { name: /^Only span.payment.provider = acme-pay/ }).click()
  await page.locator('.filter', { hasText: 'span.payment.provider = "acme-pay"' }).waitFor()
})

test('4: what changed since the deploy', async () => {
  const page = await open('')
  await page.getByRole('button', { name: /Since checkout 2.4.0/ }).click()
  const differences = page.getByRole('region', { name: 'Differences' })
  await differences.getByText('2.4.0').first().waitFor()
  await expect.poll(() => page.getByRole('region', { name: 'Comparison' }).textContent()).toContain('since')
})

test('5: the trace of a log line', async () => {
  const page = await open('')
  await page
    .getByText(/requests to \d+ services/)
    .first()
    .waitFor()
  await page.keyboard.press('/')
  await page.keyboard.insertText(
    `time=12:01 level=error traceparent=00-${ODD.deep}-0000000000000064-01 msg="boom"`,
  )
  await page.keyboard.press('Enter')
  await page.locator('#span-details h2', { hasText: 'level 100' }).waitFor()
})

test('5: a span id alone', async () => {
  const page = await open('')
  await page
    .getByText(/requests to \d+ services/)
    .first()
    .waitFor()
  await page.keyboard.press('/')
  await page.keyboard.insertText('span 0000000000000096')
  await page.keyboard.press('Enter')
  await page.locator('.results .root', { hasText: 'level 1' }).waitFor()
})

test('6: what fails, and where it begins', async () => {
  const page = await open('')
  await page
    .getByRole('list', { name: 'Newest failed traces' })
    .getByRole('link', { name: /example\/charge/ })
    .first()
    .click()
  await page.locator('#span-details h2', { hasText: 'example/charge' }).waitFor()
  await expect.poll(() => page.locator('#span-details').textContent()).toContain('did not answer in time')
})

test('7: which endpoint got worse', async () => {
  const page = await open('')
  const first = page.getByRole('region', { name: 'Endpoints' }).locator('tbody tr').first()
  await first.waitFor()
  await expect.poll(() => first.textContent()).toMatch(/Payment\/Charge|Checkout\/Place|POST \/checkout/)
  await expect.poll(() => first.textContent()).toContain('▲')
  await first.getByRole('link', { name: 'slow traces' }).click()
  await page.locator('.results .root').first().waitFor()
})

test('8: is this trace normal', async () => {
  const page = await open(SLOW_PAYMENT)
  await page.locator('.results .root').first().click()
  await page.getByRole('button', { name: 'Typical' }).click()
  await page.getByText(/95 % below/).waitFor()
  await page.getByRole('button', { name: 'Operations', exact: true }).click()
  await page.getByRole('columnheader', { name: /Typical/ }).waitFor()
})

test("9: this customer's requests", async () => {
  const page = await open('#/search')
  await page.getByRole('combobox', { name: 'Add a filter: key' }).fill('customer')
  await page.getByRole('option', { name: /span.customer.id/ }).click()
  await page.getByRole('combobox', { name: 'Value of span.customer.id' }).fill('c-1100')
  await page.getByRole('option', { name: 'c-1100' }).click()
  await page.locator('.filter', { hasText: 'span.customer.id = "c-1100"' }).waitFor()
  await page.locator('.results .root').first().waitFor()
})

test('10: what does this service call', async () => {
  const page = await open('')
  await page.getByRole('link', { name: 'Map', exact: true }).click()
  const map = page.getByRole('region', { name: 'Service map' })
  await map.getByRole('link', { name: /^checkout, service/ }).click()
  await page.getByRole('heading', { name: 'checkout' }).waitFor()
  await expect
    .poll(async () => (await map.locator('.map-name').allTextContents()).sort())
    .toEqual(['cart', 'checkout', 'mail', 'payment', 'web'])
})

test('a copied link shows the same times tomorrow', async () => {
  const page = await open('#/search?from=15m', { permissions: ['clipboard-read', 'clipboard-write'] })
  await page.getByRole('button', { name: 'Copy link' }).click()
  const copied = () => page.evaluate(() => navigator.clipboard.readText())
  await expect.poll(copied).toContain('to=')
  const link = await copied()
  const params = new URLSearchParams(link.split('?')[1])
  expect(Math.abs(Number(params.get('to')) - Date.now())).toBeLessThan(60_000)
  expect(Number(params.get('to')) - Number(params.get('from'))).toBe(900_000)
})

test('back from a trace, the list is as it was', async () => {
  const page = await open('#/search')
  const rows = page.locator('.results .root')
  await rows.first().waitFor()
  const before = await rows.evaluateAll((all) => all.map((a) => a.getAttribute('href')))
  await rows.nth(40).click()
  await page.getByRole('treegrid').waitFor()
  await page.goBack()
  await rows.first().waitFor()
  await expect.poll(() => rows.evaluateAll((all) => all.map((a) => a.getAttribute('href')))).toEqual(before)
  await expect.poll(() => page.locator('main').evaluate((main) => main.scrollTop)).toBeGreaterThan(300)
})

test('the slowest traces first, and the next ones on demand', async () => {
  const page = await open('#/search?limit=20')
  let answer = () => {}
  const allowed = new Promise<void>((resolve) => (answer = resolve))
  await page.route(/order=slowest/, (request) => allowed.then(() => request.fallback()))
  // The former list stays until the new one has loaded, and must not be continued in the new order, even for a frame.
  const button = await page.getByRole('button', { name: 'Show older traces' }).elementHandle()
  const renamed = await button?.evaluateHandle((node: HTMLButtonElement) => ({
    isDisabled: new Promise((resolve) =>
      new MutationObserver(() => resolve(node.disabled)).observe(node, {
        subtree: true,
        characterData: true,
      }),
    ),
  }))
  await page.getByRole('combobox', { name: 'Order' }).selectOption('slowest')
  const wasDisabled = await renamed?.evaluate(({ isDisabled }) => isDisabled)
  expect(wasDisabled).toBe(true)
  await page.getByRole('button', { name: 'Show faster traces', disabled: true }).waitFor()
  answer()
  await page.locator('[aria-busy=false]').getByText('The 20 slowest').waitFor()
  await page.getByRole('button', { name: 'Show faster traces' }).click()
  await page.getByText('The 40 slowest').waitFor()
  const rows = await page
    .locator('.results tbody tr')
    .evaluateAll((all) =>
      all.map((row) => [
        row.querySelector('a.root')?.getAttribute('href'),
        parseFloat((row.querySelector('.length-bar') as HTMLElement).style.width),
      ]),
    )
  expect(new Set(rows.map(([href]) => href)).size).toBe(40)
  const widths = rows.map(([, width]) => Number(width))
  expect(widths).toEqual([...widths].sort((a, b) => b - a))
})

test('a page that failed is not asked for again in another order', async () => {
  const page = await open('#/search?limit=20')
  await page.route(/cursor=/, (request) => request.fulfill({ status: 500, body: 'a block cannot be read' }))
  await page.route(/order=slowest/, () => {})
  await page.getByRole('button', { name: 'Show older traces' }).click()
  const retry = page.getByRole('button', { name: 'Retry' })
  await retry.waitFor()
  await page.getByRole('combobox', { name: 'Order' }).selectOption('slowest')
  await page.getByRole('button', { name: 'Retry', disabled: true }).waitFor()
})

test('results are sorted, saved, exported and compared', async () => {
  const page = await open('#/search?limit=20')
  await page.getByText(/^For example \{ resource.service.name = "[\w-]+"/).waitFor()
  await page.getByRole('combobox', { name: 'Add a filter: key' }).click()
  await expect
    .poll(() => page.getByRole('listbox').getByRole('option').first().textContent())
    .toMatch(/service$/)
  await page.getByRole('option', { name: 'web service', exact: true }).click()
  await page.getByRole('button', { name: 'Saved and recent' }).click()
  await page.getByRole('region', { name: 'Recent queries' }).getByRole('link', { name: '"web"' }).waitFor()
  await page.getByRole('button', { name: 'Duration', exact: true }).click()
  await page.locator('[aria-busy=false]').getByText('The 20 slowest').waitFor()
  await page.getByRole('textbox', { name: 'Name of this search' }).fill('Slow web')
  await page.keyboard.press('Enter')
  await page.reload()
  await page.getByRole('button', { name: 'Saved and recent' }).click()
  const saved = page.getByRole('region', { name: 'Saved queries' }).getByRole('link', { name: 'Slow web' })
  await expect.poll(() => saved.getAttribute('href')).toMatch(/web.*order=slowest/)

  await page.getByRole('button', { name: 'ID', exact: true }).click()
  await page.getByText('Only these are sorted').waitFor()
  const file = page.waitForEvent('download')
  await page.getByRole('button', { name: 'CSV' }).click()
  const ids = (await readFile(await (await file).path(), 'utf8')).match(/(?<=^")[0-9a-f]{32}/gm) ?? []
  expect(ids).toHaveLength(20)
  await texts(page.locator('.results td.code')).toEqual(ids.map((id) => id.slice(0, 8)).sort())
  for (const key of ['j', 'x', 'ArrowDown', 'x']) await page.keyboard.press(key)
  expect(await findings(page)).toEqual([])
  await page.getByRole('link', { name: /^Compare \w+ with/ }).click()
  await page.getByRole('table', { name: 'Spans that differ' }).waitFor()
  await expect.poll(() => page.locator('.trace-id').textContent()).toBeOneOf(ids.slice(0, 2))
  for (const id of ids.slice(0, 2)) await expect.poll(() => page.url()).toContain(id)
})

test('what differs from a usual trace', async () => {
  const page = await open(SLOW_PAYMENT)
  await page.locator('.results .root').first().click()
  await page.getByRole('button', { name: 'Compare' }).click()
  const comparison = page.getByRole('region', { name: 'Comparison of traces' })
  const spans = comparison.getByRole('table', { name: 'Spans that differ' })
  const first = spans.locator('tbody tr').first()
  await first.waitFor()
  await expect.poll(() => first.textContent()).toContain('acme-pay.example/charge')
  await first.getByRole('button').first().click()
  await page.locator('#span-details h2', { hasText: 'acme-pay.example/charge' }).waitFor()
  await expect.poll(() => page.url()).toContain('with=')
})
