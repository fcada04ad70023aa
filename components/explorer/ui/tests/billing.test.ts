// Three faults of a real application with a queue, each within three actions of the overview, with the default range.
import type { Page } from 'playwright-core'
import { expect, onTestFinished, test } from 'vitest'
import { dist, startBackend } from '../dev/backend.mjs'
import { Billing } from '../dev/billing.mjs'
import { startFront } from '../dev/front.mjs'
import { MINUTE, texts } from './fixture'
import { usePages } from './pages'

/** Seconds of traffic before the first fault, and after each. */
const [HEALTHY, PHASE] = [35, 55]

const open = usePages()

test("an N+1, one customer's errors and a slow queue are found", { timeout: 15 * MINUTE }, async () => {
  const application = new Billing()
  onTestFinished(() => application.stop())
  const backend = await startBackend()
  onTestFinished(backend.stop)
  const front = await startFront({ dist, backend: backend.url })
  onTestFinished(() => void front.close())

  await application.start(backend.receiver)
  await application.serve(HEALTHY)
  application.deploy()
  await application.serve(PHASE)
  application.dropCurrency()
  await application.serve(PHASE)
  await Promise.all([application.limitWorker(), application.serve(PHASE)])

  /** Why is it slow, the change, and an example of the finding that has all of `facts`. */
  const reach = async (change: string, facts: (string | RegExp)[]): Promise<Page> => {
    const page = await open('', {}, front.url)
    await page.getByRole('link', { name: 'Why is it slow?' }).first().click()
    const changes = page.getByRole('list', { name: 'Changes' }).getByRole('link')
    await texts(changes).toContainEqual(expect.stringContaining(change))
    await changes.filter({ hasText: change }).first().click()
    const finding = page.locator('.cards:not(.stale) .finding').first()
    for (const fact of facts) await texts(finding).toEqual([expect.stringMatching(fact)])
    await finding.getByRole('link', { name: 'Example 1' }).click()
    return page
  }

  const queue = await reach('Mean queue time', ['mailer run/mailer.send_invoice ← mail', 'Queue time'])
  await texts(queue.locator('.row.active .queued')).toEqual([expect.stringMatching(/\d s in the queue$/)])

  const error = await open('', {}, front.url)
  await error.getByRole('link', { name: 'Errors', exact: true }).click()
  await texts(error.locator('.error-message').first()).toEqual(["KeyError 'CHF' tax"])
  await error.getByRole('button', { name: 'Who is affected?' }).first().click()
  await texts(error.locator('.affected td').first()).toEqual(['span.customer.id c-1007'])
  await error.locator('[data-label=Example]').first().getByRole('link').click()
  await texts(error.locator('#span-details header .error-text')).toEqual(["KeyError: 'CHF'"])

  const queries = await reach('billing 1.1.0', [
    /Calls per request: 2(\.\d)? → 3[01]/,
    'WHERE lines.invoice_id',
    'GET /invoices',
  ])
  await texts(queries.locator('.waited .chip').first()).toEqual([expect.stringMatching(/SELECT .* ×31/)])
})
