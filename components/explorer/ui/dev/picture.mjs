// Draws the first page of `vivace demo`, light and dark, for the README of the repository.
//   node dev/picture.mjs
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { dist } from './backend.mjs'
import { launch, watchedPage } from './browser.mjs'
import { startDemo } from './demo.mjs'
import { startFront } from './front.mjs'

const SIZE = { width: 1280, height: 860 }
const folder = join(import.meta.dirname, '../../pictures')

const backend = await startDemo()
const front = await startFront({ dist, backend: backend.url })
const browser = await launch()
try {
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
