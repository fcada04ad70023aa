// Accessibility, both colour schemes and narrow screens, for each view.
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { ODD } from '../dev/odd.mjs'
import { findings } from './axe'
import { usePages } from './pages'

const open = usePages()

const VIEWS: [name: string, hash: string, ready: string, then?: (page: Page) => Promise<void>][] = [
  [
    'overview',
    '',
    '.results, .heat-area',
    async (page) => {
      await page.getByRole('button', { name: 'Slowest 5 %' }).click()
      await page.getByRole('region', { name: 'Differences' }).waitFor()
    },
  ],
  ['a service', '#/service/checkout', '.map-table'],
  ['search', '#/search?q=%7B%20status%20%3D%20error%20%7D&cols=span.payment.provider', '.results'],
  ['a refused search', '#/search?q=%7Bfoo%7D', '.query-error'],
  [
    'trace',
    `#/trace/${ODD.siblings}`,
    '[role=treegrid]',
    async (page) => {
      await page.locator('#span-details h2').waitFor()
    },
  ],
  [
    'operations of a trace',
    `#/trace/${ODD.deep}`,
    '[role=treegrid]',
    (page) => page.getByRole('button', { name: 'Operations', exact: true }).click(),
  ],
  ['no such trace', '#/trace/abc', '.empty h1'],
  [
    'operations',
    '#/operations',
    '.ready',
    async (page) => {
      await page.getByRole('button', { name: 'Changed settings' }).click()
      await page.getByText('http_listen_port').waitFor()
    },
  ],
]

for (const colorScheme of ['light', 'dark'] as const) {
  for (const [name, hash, ready, then] of VIEWS) {
    test(`${name}, ${colorScheme}`, async () => {
      const page = await open(hash, { colorScheme })
      await page.locator(ready).first().waitFor()
      await then?.(page)
      expect(await findings(page)).toEqual([])
    })
  }
}

for (const [name, hash, ready] of VIEWS) {
  test(`${name} fits a phone`, async () => {
    const page = await open(hash, { viewport: { width: 360, height: 740 } })
    await page.locator(ready).first().waitFor()
    const [inside, outside] = await page.evaluate(() => [
      document.querySelector('main')?.scrollWidth ?? 0,
      document.documentElement.clientWidth,
    ])
    expect(inside).toBeLessThanOrEqual(outside)
    const hiddenWidths = (tables: Element[]) =>
      tables.map(({ parentElement: box }) => box!.scrollWidth - box!.clientWidth).filter(Boolean)
    await expect
      .poll(() => page.locator('.endpoints, .map-table, .results').evaluateAll(hiddenWidths))
      .toEqual([])
  })
}

test('help opens and closes by keyboard', async () => {
  const page = await open('#/operations')
  await page.locator('.ready').waitFor()
  await page.keyboard.press('?')
  await page.getByRole('dialog').waitFor()
  expect(await findings(page)).toEqual([])
  await page.keyboard.press('Escape')
  await page.getByRole('dialog').waitFor({ state: 'detached' })
})
