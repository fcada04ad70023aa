// Traces as real clients send them.
import { expect, inject, test } from 'vitest'
import { ODD } from '../dev/odd.mjs'
import { usePages } from './pages'

const open = usePages()
const rows = '[role=row][aria-level]'

async function openTrace(id: string) {
  const page = await open(`#/trace/${id}`)
  await page.getByRole('treegrid').waitFor()
  return page
}

test('without a root', async () => {
  const page = await openTrace(ODD.noRoot)
  await expect.poll(() => page.locator('.trace-head').textContent()).toContain('root missing')
  await page.getByText('Its parent is not part of this trace').waitFor()
})

test('with several roots', async () => {
  const page = await openTrace(ODD.severalRoots)
  await expect.poll(() => page.locator(`${rows}[aria-level="1"]`).count()).toBe(2)
})

test('with cycles', async () => {
  const page = await openTrace(ODD.cycle)
  await expect.poll(() => page.locator(rows).count()).toBe(4)
  await page.getByText('own parent').click()
  await page.getByText('It is its own ancestor').waitFor()
})

test('with children that outlive their parents', async () => {
  const page = await openTrace(ODD.outlives)
  await page.getByRole('treegrid').getByText('outlives its parent').click()
  await page.getByText('Times are shown as they were sent').waitFor()
})

test('deeper than 100 levels, by keyboard', async () => {
  const page = await openTrace(ODD.deep)
  const grid = page.getByRole('treegrid')
  await grid.focus()
  await page.keyboard.press('End')
  await page.locator('#span-details h2', { hasText: 'level 150' }).waitFor()
  const active = async () => page.locator(`#${await grid.getAttribute('aria-activedescendant')}`)
  await expect.poll(async () => (await active()).getAttribute('aria-level')).toBe('150')
  await page.keyboard.press('Home')
  await page.keyboard.press('ArrowLeft')
  await expect.poll(() => page.locator(rows).count()).toBe(1)
  await page.keyboard.press('ArrowRight')
  await expect.poll(() => page.locator(rows).count()).toBeGreaterThan(10)
})

test('with one query for each order', async () => {
  const page = await openTrace(ODD.siblings)
  await expect.poll(() => page.locator(rows).count()).toBe(2)
  await page.locator(rows, { hasText: '×412' }).click()
  await page.getByText('412 equal calls under one parent').waitFor()
  await page.keyboard.press('ArrowRight')
  await expect.poll(() => page.getByRole('treegrid').getAttribute('aria-rowcount')).toBe('414')
})

test('with texts that look like HTML', async () => {
  const page = await openTrace(ODD.hostile)
  const side = page.locator('#span-details')
  await side.getByText('<svg onload=alert(3)>').waitFor()
  await expect.poll(() => side.locator('svg[onload], script, img').count()).toBe(0)
  const links = await side
    .locator('dd:not(.actions) a')
    .evaluateAll((all) => all.map((a) => a.getAttribute('href')))
  expect(links).toEqual(['https://shop.example/orders?id=7'])
  await side.getByRole('button', { name: 'Show 1,560 characters' }).click()
})

test('shorter than a millisecond', async () => {
  const page = await openTrace(ODD.tiny)
  await expect.poll(() => page.getByRole('treegrid').textContent()).toContain('12 µs')
})

test('with 50,000 spans: rows, find, errors', async () => {
  const page = await openTrace(ODD.large)
  await expect.poll(() => page.locator(rows).count()).toBeLessThan(80)
  await page.getByRole('searchbox', { name: 'Find in this trace' }).fill('worker-7')
  await page.getByText(/of 1563/).waitFor()
  await page.getByRole('treegrid').focus()
  await page.keyboard.press('e')
  await page.locator('#span-details .error-text').waitFor()
})

test('with 50,000 spans: a flame graph of bounded size, in which find reaches any span', async () => {
  const page = await open(`#/trace/${ODD.large}?panel=flame`)
  await page.getByRole('treeitem').first().waitFor()
  await expect.poll(() => page.locator('.frame').count()).toBeLessThan(1600)
  await page.getByRole('searchbox', { name: 'Find in this trace' }).fill('span:id = 000000000000c350')
  await page.getByRole('treeitem', { selected: true, name: /^operation 44 / }).waitFor()
})

test('that is not there', async () => {
  const page = await open('#/trace/abcdef')
  await page.getByRole('heading', { name: 'No such trace' }).waitFor()
  await expect.poll(() => page.locator('.empty').textContent()).toContain('abcdef')
})

test.each(['all', 'outline'])('by an ID without leading zeros, loaded as %s', async (load) => {
  const page = await open(`#/trace/${ODD.siblings.replace(/^0+/, '').toUpperCase()}?load=${load}`)
  await expect.poll(() => page.locator('.trace-id').textContent()).toBe(ODD.siblings)
  await page.locator(`a[href="https://logs.example/?trace=${ODD.siblings}"]`).waitFor()
})

test('with an id that is none', async () => {
  const page = await open('#/trace/xyz')
  await page.getByText('trace IDs can only contain hex characters').waitFor()
})

test('from a file', async () => {
  const answer = await fetch(new URL(`../api/v2/traces/${ODD.deep}`, inject('page')))
  const page = await open('#/trace')
  const buffer = Buffer.from(await answer.arrayBuffer())
  await page
    .locator('input[type=file]')
    .setInputFiles({ name: 'trace.json', mimeType: 'application/json', buffer })
  await page
    .getByRole('heading', { name: /level 1/ })
    .first()
    .waitFor()
})

test('as a file, and in part', async () => {
  const page = await open(`#/trace/${ODD.siblings}?part=1`)
  await page.getByText('This trace is very large').waitFor()
  await page.getByText('only a subset of spans').waitFor()
  await page.getByRole('button', { name: 'Load all spans' }).click()
  await page.getByText('413 spans').waitFor()
  const saved = page.waitForEvent('download')
  await page.getByRole('button', { name: 'JSON' }).click()
  expect((await saved).suggestedFilename()).toBe(`trace-${ODD.siblings}.json`)
})

test('one after the other', async () => {
  const page = await openTrace(ODD.large)
  await page.getByRole('button', { name: /99 errors/ }).click()
  await page.evaluate((id) => (location.hash = `#/trace/${id}`), ODD.deep)
  await page.getByRole('heading', { name: 'level 1 odd' }).waitFor()
  await page.locator('#span-details h2', { hasText: 'level 1' }).waitFor()
  await expect.poll(() => page.locator('[aria-pressed=true]').allTextContents()).toEqual(['Waterfall'])
  await page.goBack()
  await page.getByText('50,000 spans').waitFor()
})
