// The numbers of README.md, as medians of five runs. Fails at twice the limits, because machines differ, and at more where
// others use the same CPUs.
import type { Page } from 'playwright-core'
import { expect, inject, test } from 'vitest'
import { ODD } from '../dev/odd.mjs'
import { heapBytes } from './heap'
import { usePages } from './pages'

const openPage = usePages()
const RUNS = 5

const median = (values: number[]): number => values.sort((a, b) => a - b)[Math.floor(values.length / 2)] ?? 0

async function serverCpuSeconds(): Promise<number> {
  const metrics = await (await fetch(new URL('/metrics', inject('page')))).text()
  return Number(/^process_cpu_seconds_total (.+)$/m.exec(metrics)?.[1])
}

/** The CPUs that the server uses during the next half second. */
async function serverLoad(): Promise<number> {
  const before = await serverCpuSeconds()
  await new Promise((resolve) => setTimeout(resolve, 500))
  return ((await serverCpuSeconds()) - before) * 2
}

/** Waits until the server is idle: it builds blocks from the spans of the setup, on the browser's CPUs. */
async function open(hash: string): Promise<Page> {
  await expect.poll(serverLoad).toBeLessThan(0.2)
  return openPage(hash)
}

/** How much longer work takes than its CPU time, because others are at work too. 1 on a machine of one's own. */
function crowding(): number {
  const start = performance.now()
  const before = process.cpuUsage()
  for (let sum = 0; performance.now() - start < 300;) sum += Math.sqrt(sum + 1)
  const { user, system } = process.cpuUsage(before)
  return Math.max(1, (performance.now() - start) / ((user + system) / 1000))
}

function check(what: string, values: number[], limit: number, unit = 'ms'): void {
  const found = median(values)
  const others = unit === 'ms' ? crowding() : 1
  console.log(
    `${what}: ${Math.round(found)} ${unit}, limit ${limit} ${unit}${others > 1.1 ? `, CPUs shared ${others.toFixed(1)} times` : ''}`,
  )
  expect(found, what).toBeLessThan(2 * limit * others)
}

/** Goes to a trace from a page that is open, and tells how long it takes until rows are drawn, and the longest block meanwhile. */
const openTrace = (page: Page, id: string) =>
  page.evaluate(async (trace) => {
    let longest = 0
    const observer = new PerformanceObserver((list) => {
      for (const entry of list.getEntries()) longest = Math.max(longest, entry.duration)
    })
    observer.observe({ entryTypes: ['longtask'] })
    const start = performance.now()
    location.hash = `#/trace/${trace}`
    const frame = () => new Promise((resolve) => requestAnimationFrame(resolve))
    while (!document.querySelector('[role=row][aria-level]')) await frame()
    const time = performance.now() - start
    await new Promise((resolve) => setTimeout(resolve, 300))
    observer.disconnect()
    return { time, longest }
  }, id)

test('first page, with a CPU four times slower', async () => {
  const times: number[] = []
  for (let run = 0; run < RUNS; run++) {
    const page = await open('#/operations')
    const session = await page.context().newCDPSession(page)
    await session.send('Emulation.setCPUThrottlingRate', { rate: 4 })
    await page.goto('about:blank')
    await page.goBack({ waitUntil: 'commit' })
    await page.getByRole('searchbox').first().waitFor()
    // Nothing is painted before the search box and the navigation are there.
    times.push(
      await page.evaluate(
        () => performance.getEntriesByName('first-contentful-paint')[0]?.startTime ?? Infinity,
      ),
    )
  }
  check('first page usable', times, 1000)
}, 120_000)

for (const [spans, id, limit] of [
  ['10,000', ODD.medium, 500],
  ['50,000', ODD.large, 1500],
] as const) {
  test(`${spans} spans`, async () => {
    const runs: { time: number; longest: number }[] = []
    for (let run = 0; run < RUNS; run++) {
      const page = await open('#/trace')
      await page.getByRole('heading', { name: 'Open a trace' }).waitFor()
      runs.push(await openTrace(page, id))
      await page.context().close()
    }
    check(
      `${spans} spans, click to rows`,
      runs.map(({ time }) => time),
      limit,
    )
    check(
      `${spans} spans, longest block of the page`,
      runs.map(({ longest }) => longest),
      100,
    )
  }, 120_000)
}

test('the flame graph of 50,000 spans', async () => {
  const page = await open(`#/trace/${ODD.large}`)
  const times: number[] = []
  for (let run = 0; run < RUNS; run++) {
    await page.getByRole('treegrid').waitFor()
    const time = await page
      .getByRole('button', { name: 'Flame graph' })
      .evaluate(async (button: HTMLElement) => {
        const start = performance.now()
        button.click()
        while (!document.querySelector('.frame'))
          await new Promise((resolve) => requestAnimationFrame(resolve))
        return performance.now() - start
      })
    times.push(time)
    await page.getByRole('button', { name: 'Waterfall' }).click()
  }
  check('50,000 spans, click to flame graph', times, 250)
}, 120_000)

test('scrolling, finding and memory with 50,000 spans', async () => {
  const page = await open(`#/trace/${ODD.large}`)
  await page.getByRole('treegrid').waitFor()
  const frames = await page.evaluate(async () => {
    const grid = document.querySelector('[role=treegrid]')
    const gaps: number[] = []
    let last = performance.now()
    for (let i = 0; i < 200 && grid; i++) {
      grid.scrollTop += 240
      await new Promise((resolve) => requestAnimationFrame(resolve))
      gaps.push(performance.now() - last)
      last = performance.now()
    }
    return gaps.sort((a, b) => a - b)
  })
  check('scrolling, 95 % of the frames', [frames[Math.floor(frames.length * 0.95)] ?? 0], 33)
  const finds: number[] = []
  const texts = ['worker-7', 'items/4', 'nothing like this', 'c-2999', '10.0.43.7']
  const conditions = ['duration > 2s', 'thread=worker-7', 'ratio > 0.9', 'status=error', 'cache.hit=true']
  for (const text of [...texts, ...conditions]) {
    await page.getByRole('searchbox', { name: 'Find in this trace' }).fill(text)
    await expect
      .poll(() => page.evaluate(() => performance.getEntriesByName('find', 'measure').length), {
        timeout: 20_000,
      })
      .toBe(finds.length + 1)
    finds.push(
      await page.evaluate(() => performance.getEntriesByName('find', 'measure').at(-1)?.duration ?? 0),
    )
  }
  check('find in 50,000 spans', finds.slice(0, texts.length), 150)
  check('find by condition in 50,000 spans', finds.slice(texts.length), 150)
  check('memory of page and worker', [(await heapBytes(page)) / 2 ** 20], 300, 'MiB')
}, 120_000)
