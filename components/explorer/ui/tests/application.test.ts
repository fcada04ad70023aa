// From an empty server to the cause of a slowdown, with a real application and the page's own instructions.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { expect, onTestFinished, test } from 'vitest'
import { Application, SOURCES } from '../dev/application.mjs'
import { dist, startBackend } from '../dev/backend.mjs'
import { startFront } from '../dev/front.mjs'
import { MINUTE, texts } from './fixture'
import { usePages } from './pages'

/** Before the slowdown, and after it. Half of them go to the route that gets slow. */
const REQUESTS = 60

const open = usePages()

/** The commands that start a service. The packages that the page says to install are those that `pinned` lists. */
async function commands(page: Page, language: string, pinned: string): Promise<string> {
  const snippet = (name: string) => page.getByRole('group', { name, exact: true }).locator('pre').innerText()
  await page.getByRole('button', { name: language }).click()
  await page.getByRole('button', { name: language, pressed: true }).waitFor()
  const packages = /^(?:pip|npm) install (.+)/.exec(await snippet('Install'))?.[1]?.split(' ')
  const names = readFileSync(join(SOURCES, pinned), 'utf8').split(/[\s"=]+/)
  expect(names).toEqual(expect.arrayContaining(packages ?? ['no command installs packages']))
  return snippet('Start')
}

/** The requests that both services have reported. */
async function stored(server: string): Promise<number> {
  const q = '{ resource.service.name = "web" && kind = server } >> { resource.service.name = "inventory" }'
  const answer = await fetch(`${server}/api/search?${new URLSearchParams({ q, limit: '1000' })}`)
  return ((await answer.json()) as { traces: unknown[] }).traces.length
}

test(
  'an application is connected, and the cause of its slowdown found',
  { timeout: 10 * MINUTE },
  async () => {
    const application = new Application()
    onTestFinished(() => application.stop())
    const backend = await startBackend()
    onTestFinished(backend.stop)
    const front = await startFront({ dist, backend: backend.url })
    onTestFinished(() => void front.close())

    const page = await open('', {}, front.url)
    await page.getByRole('heading', { name: 'No spans yet' }).waitFor()
    await application.start('inventory', await commands(page, 'Python', 'requirements.txt'))
    await application.start('web', await commands(page, 'Node.js', 'package.json'))
    await application.serve(REQUESTS)
    await page.getByRole('link', { name: 'Why is it slow?' }).first().waitFor()
    application.slowDown()
    await application.serve(REQUESTS)
    await expect.poll(() => stored(backend.url), { interval: 500 }).toBe(2 * REQUESTS)
    const server = await (await fetch(`${backend.url}/ui/server.json`)).json()
    expect(server).toMatchObject({ refused_signals: [], discarded_spans: [] })
    expect(application.log).not.toMatch(/failed|error/i)

    // Three actions, with the default range.
    await page.reload()
    await page.getByRole('link', { name: 'Why is it slow?' }).first().click()
    await texts(page.locator('.verdict h2')).toEqual(['Most likely cause: inventory'])
    const cause = page.getByRole('list', { name: 'Likely causes' }).getByRole('listitem').first()
    await cause.getByRole('link', { name: 'Example 1' }).first().click()
    await texts(page.locator('.row.active')).toEqual([expect.stringMatching(/^GET \/stock\/.* inventory /)])
  },
)
