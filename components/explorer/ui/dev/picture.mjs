// Draws the first page of a demo shop, light and dark, for the README of the repository.
//   node dev/picture.mjs
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { dist, startBackend } from './backend.mjs'
import { launch, watchedPage } from './browser.mjs'
import { startFront } from './front.mjs'
import { send } from './otlp.mjs'
import { shop } from './shop.mjs'

const HOUR = 3_600_000
const SIZE = { width: 1280, height: 860 }
const folder = join(import.meta.dirname, '../../pictures')

const backend = await startBackend()
const front = await startFront({ dist, backend: backend.url })
const browser = await launch()
try {
  const now = Date.now()
  await send(backend.receiver, shop({ from: now - 2 * HOUR, to: now, count: 12_000, deploy: now - HOUR / 3 }))
  for (const colorScheme of /** @type {const} */ (['light', 'dark'])) {
    const { page } = await watchedPage(browser, front.url, { colorScheme, viewport: SIZE })
    await page.goto(front.url)
    await page.locator('.heat-area').waitFor()
    await page.getByRole('region', { name: 'Endpoints' }).locator('tbody tr').first().waitFor()
    await page.getByRole('list', { name: 'Newest failed traces' }).getByRole('link').first().waitFor()
    await page.waitForLoadState('networkidle')
    const png = (await page.screenshot()).toString('base64')
    // WebP has a third of the size, and the browser writes it.
    const webp = await (
      await browser.newPage()
    ).evaluate(async (data) => {
      const image = new Image()
      image.src = `data:image/png;base64,${data}`
      await image.decode()
      const canvas = document.createElement('canvas')
      canvas.width = image.width
      canvas.height = image.height
      canvas.getContext('2d')?.drawImage(image, 0, 0)
      return canvas.toDataURL('image/webp', 0.8).split(',')[1] ?? ''
    }, png)
    writeFileSync(join(folder, `overview-${colorScheme}.webp`), Buffer.from(webp, 'base64'))
  }
} finally {
  await browser.close()
  front.close()
  await backend.stop()
}
