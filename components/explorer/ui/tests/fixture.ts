import type { Locator, Page } from 'playwright-core'
import { afterAll, beforeAll, expect } from 'vitest'
import { dist, startBackend } from '../dev/backend.mjs'
import { startFront } from '../dev/front.mjs'
import { id, send, type Span } from '../dev/otlp.mjs'
import { findings } from './axe'
import { usePages } from './pages'

export const MINUTE = 60_000
const WINDOW = 10 * MINUTE
const LAST = Math.floor(Date.now() / WINDOW) * WINDOW

/** The start of a ten-minute window in the past. Each data set has its own, so that no test depends on the clock. */
export const windowAt = (n: number): number => LAST - (n + 1) * 3 * WINDOW

export const span = (start: number, more: Partial<Span> = {}): Span => ({
  traceId: id(16),
  spanId: id(8),
  service: 'api',
  name: 'work',
  start,
  ms: 10,
  ...more,
})

type Open = (view: string, start: number | null, params?: Record<string, string>) => Promise<Page>

/** Starts a server with these spans for a file of tests. Pages open at a window, or at the default range. */
export function useSpans(spans: () => Span[]): Open {
  const open = usePages()
  let backend: Awaited<ReturnType<typeof startBackend>> | undefined
  let front: Awaited<ReturnType<typeof startFront>> | undefined
  beforeAll(async () => {
    backend = await startBackend()
    front = await startFront({ dist, backend: backend.url })
    await send(backend.receiver, spans())
  })
  afterAll(async () => {
    front?.close()
    await backend?.stop()
  })
  return (view, start, params = {}) => {
    const range = start === null ? {} : { from: String(start), to: String(start + WINDOW) }
    return open(`#/${view}?${new URLSearchParams({ ...range, ...params })}`, {}, front?.url)
  }
}

/** The texts of all matches, to be compared until they are as expected. */
export const texts = (locator: Locator): ReturnType<typeof expect.poll<string[]>> =>
  expect.poll(async () => (await locator.allInnerTexts()).map((text) => text.replace(/\s+/g, ' ').trim()))

/** The same with durations rounded to one digit, as quantiles are exact to 2.2 % only. */
export const roughTexts = (locator: Locator): ReturnType<typeof expect.poll<string[]>> =>
  expect.poll(async () =>
    (await locator.allInnerTexts()).map((text) =>
      text
        .replace(/\s+/g, ' ')
        .replace(/[\d.]+(?= m?s\b)/g, (value) => String(Number(Number(value).toPrecision(1))))
        .trim(),
    ),
  )

/** The page has no accessibility violations in either colour scheme, and fits a phone. */
export async function expectAccessible(page: Page): Promise<void> {
  await texts(page.locator('.stale, :text-is("Loading…"):visible')).toEqual([])
  expect(await findings(page)).toEqual([])
  await page.getByRole('button', { name: /^Dark colo/ }).click()
  await page.setViewportSize({ width: 360, height: 740 })
  const width = (): number =>
    Math.max(document.body.scrollWidth, document.querySelector('main')?.scrollWidth ?? 0)
  await expect.poll(() => page.evaluate(width)).toBeLessThanOrEqual(360)
  expect(await findings(page)).toEqual([])
}
