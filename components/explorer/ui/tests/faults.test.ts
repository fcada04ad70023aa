// Three faults in one range: an N+1 after a deploy, the errors of one customer, and a slow queue.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { KIND, type Span } from '../dev/otlp.mjs'
import { expectAccessible, roughTexts, span, texts, useSpans, windowAt } from './fixture'

const START = windowAt(0)
/** Seconds after the start. */
const [DEPLOY, ERRORS, QUEUE] = [150, 300, 450]
const CUSTOMER = '=c "<b>7'
const SQL = 'SELECT sum(amount) FROM lines WHERE invoice_id = ?'

/** One request to each endpoint. */
function second(n: number): Span[] {
  const resource = { 'service.version': n < DEPLOY ? '1.0.0' : '1.1.0' }
  const attributes = { 'customer.id': n % 10 === 7 ? CUSTOMER : `c-${n % 10}` }
  const root = (name: string, more: Partial<Span>): Span =>
    span(START + 100 + n * 1000, {
      service: 'billing',
      name,
      kind: KIND.server,
      resource,
      attributes,
      ...more,
    })
  const child = ({ start, traceId, spanId, service, resource = {} }: Span, more: Partial<Span>): Span =>
    span(start + 1, { traceId, parentSpanId: spanId, service, resource, ms: 1, ...more })

  const length = n < DEPLOY ? 1 : 9
  const list = root('GET /invoices', { ms: 10 + (n % 3) + 10 * length })
  const database = { 'db.system': 'sqlite', 'db.name': 'billing.db', 'db.statement': SQL }
  const queries = Array.from({ length }, (_, i) =>
    child(list, {
      name: 'SELECT',
      kind: KIND.client,
      start: list.start + 10 * i,
      ms: 10,
      attributes: database,
    }),
  )

  const failure = n >= ERRORS && n % 10 === 7 && { error: '' }
  const quote = root('POST /quotes', { ...failure })
  const call = child(quote, { name: 'POST', kind: KIND.client, ms: 7, ...failure })
  const thrown = { 'exception.type': 'KeyError', 'exception.message': "'CHF'" }
  const events = failure ? [{ name: 'exception', at: call.start + 2, attributes: thrown }] : []
  const rate = child(call, {
    service: 'tax',
    resource: {},
    name: 'POST /rate',
    kind: KIND.server,
    ms: 5,
    events,
    ...failure,
  })
  const writers = [
    child(rate, { name: 'POST /rate http send', ...failure }),
    child(quote, { name: 'respond', attributes: { 'asgi.event.type': 'http.response.start' }, ...failure }),
  ]

  const remind = root('POST /reminders', {})
  const queue = { attributes: { 'messaging.destination': 'mail' } }
  const producer = child(remind, { name: 'publish', kind: KIND.producer, ...queue })
  const start = producer.start + 1 + (n < QUEUE ? 2 : 4000)
  const consumer = child(producer, {
    service: 'mailer',
    resource: {},
    name: 'send',
    kind: KIND.consumer,
    start,
    ...queue,
  })
  return [list, ...queries, quote, call, rate, ...writers, remind, producer, consumer]
}

const open = useSpans(() => Array.from({ length: 600 }, (_, n) => second(n)).flat())
const having = (text: string) => [expect.stringContaining(text)]

test('each change has its own causes, deploy and baseline', async () => {
  const page = await open('causes', START)
  const changes = page.getByRole('list', { name: 'Changes' }).getByRole('link')
  const finding = page.locator('.finding').first()
  await texts(page.locator('.verdict h2')).toEqual(['Most likely cause: tax'])
  await changes.filter({ hasText: 'queue time' }).click()
  await texts(page.locator('.verdict h2')).toEqual(['Most likely cause: the queue mail'])
  await texts(changes).toHaveLength(3)

  await changes.filter({ hasText: 'Error ratio' }).click()
  await texts(finding.locator('.error-text')).toEqual(["KeyError: 'CHF'"])
  await texts(page.locator('.began')).toEqual([expect.stringMatching(/still lasts\.$/)])
  await texts(page.locator('.verdict dd').first()).toEqual([expect.stringMatching(/^3(\.\d)? % failed/)])
  await expectAccessible(page)
  await finding.getByRole('link', { name: CUSTOMER }).click()
  await texts(page.locator('.results .root').first()).toEqual(['POST /quotes'])
  await page.goBack()

  await changes.filter({ hasText: 'billing 1.1.0' }).click()
  await texts(finding.locator('.statement')).toEqual([SQL])
  await roughTexts(finding.locator('.hit')).toEqual(
    having('GET /invoices of billing, 20 ms → 100 ms, +80 ms'),
  )
  await finding.getByRole('link', { name: 'Example 1' }).click()
  await page.getByText('Compare', { exact: true }).click()
  await texts(page.locator('.versus-spans td').first()).toEqual(['SELECT ×8 billing only in this trace'])
  await texts(page.locator('option', { hasText: 'billing 1.0.0' }).first()).toEqual(having('2 spans'))
})

test('a change says that it is minor and recurs, and an older server may list none', async () => {
  const page = await open('causes', START)
  await page.locator('.verdict').waitFor()
  const refreshWith = async (more: object): Promise<void> => {
    await page.route('**/api/causes?*', async (route) =>
      route.fulfill({ json: { ...(await (await route.fetch()).json()), ...more } }),
    )
    await page.getByRole('button', { name: 'Refresh' }).click()
  }
  const at = START / 1000
  const change = {
    changedAt: at + 90,
    signal: 'latency',
    service: 'a',
    operation: 'b',
    baseline: 1,
    observed: 2,
  }
  await refreshWith({
    minor: true,
    changes: [{ ...change, minor: true, earlier: [{ start: at, end: at + 30 }] }],
  })
  await texts(page.locator('.changes .badge')).toEqual(['minor', 'recurs: 1 time before'])
  await texts(page.locator('.verdict h2')).toEqual(having('A minor change'))
  await refreshWith({ changes: undefined, excluded: undefined, errorRatio: undefined })
  await texts(page.locator('.verdict h2, .changes')).toEqual(having('Most likely cause'))
})

test('queue time is on the map, on the overview and in the trace', async () => {
  const page = await open('map', START)
  await roughTexts(page.getByRole('row', { name: /^mail queue mailer/ })).toEqual(having(' 4 s all'))
  await page.locator('.map-label', { hasText: 'queued' }).waitFor()
  await page.getByRole('link', { name: 'Overview' }).click()
  await page.getByRole('link', { name: 'Longest waits' }).click()
  await page.locator('.results .root').first().click()
  await texts(page.locator('.row.active .queued')).toEqual(['4 s in the queue'])
  await texts(page.locator('.waited .chip').first()).toEqual(having('the queue → mailer 4 s'))
  await texts(page.locator('#span-details :is(.facts, .hint)')).toEqual(having('Queue time 4 s'))
})

test('an error begins where it was thrown, and shows whom it hits', async () => {
  const page = await open('overview', START)
  const expectCustomer = async (): Promise<void> => {
    await page.getByRole('button', { name: 'Who is affected?' }).first().click()
    await texts(page.locator('.affected td').first()).toEqual([`span.customer.id ${CUSTOMER}`])
  }
  await texts(page.getByRole('list', { name: 'Failing operations' }).getByRole('listitem')).toEqual([
    'POST /rate tax 30',
    ...having('passed on'),
    ...having('passed on'),
  ])
  await page.getByRole('list', { name: 'Newest failed traces' }).getByRole('link').first().click()
  await texts(page.locator('#span-details header .error-text')).toEqual(["KeyError: 'CHF'"])
  await page.goBack()
  await expectCustomer()
  await page.locator('.affected').getByRole('button').first().click()
  await page.locator('.filter', { hasText: 'trace has' }).waitFor()
  await page.getByRole('link', { name: 'Errors', exact: true }).click()
  await texts(page.locator('.error-message')).toEqual([
    "KeyError 'CHF' tax",
    ...having('passes on'),
    ...having('passes on'),
  ])
  await page.getByRole('button', { name: /^Remove/ }).click()
  await expectCustomer()
})

test('a bare value finds its attribute, which may be anywhere in the trace', async () => {
  const page = await open('search', START, { cols: 'span.customer.id' })
  await page.locator('.cm-content').fill('C-3')
  await page.getByRole('button', { name: 'Search', exact: true }).click()
  await page.getByRole('list', { name: 'Attributes with this text' }).getByRole('button').click()
  await texts(page.locator('.filter')).toEqual(['span.customer.id = "c-3"'])
  await page.getByRole('combobox', { name: 'Add a filter' }).fill('db.system=sqlite')
  await page.keyboard.press('Enter')
  await page.getByRole('button', { name: 'Look anywhere in the trace' }).click()
  await texts(page.locator('[data-label="span.customer.id"]')).toEqual(Array(50).fill('c-3 (root)'))
})

test('groups and statements are tables, and compare() is drawn as bars', async () => {
  const page = await open('overview', START, { by: 'span.customer.id' })
  const groups = page.getByRole('region', { name: 'Groups' })
  await groups.getByRole('button', { name: 'Errors' }).click()
  await texts(groups.locator('tbody tr').first()).toEqual(having(`${CUSTOMER} 180 30 (16.7 %)`))
  const [file] = await Promise.all([
    page.waitForEvent('download'),
    page.getByRole('button', { name: 'CSV' }).click(),
  ])
  expect(readFileSync(await file.path(), 'utf8')).toContain(`\r\n"'=c ""<b>7",180,30,`)

  await page.getByRole('link', { name: 'Map', exact: true }).click()
  await page.getByRole('link', { name: 'billing.db', exact: true }).click()
  await texts(page.locator('.groups tbody tr')).toEqual(having(`${SQL} billing GET /invoices ×7 4,200 7 0`))
  await expectAccessible(page)

  const compared = await open('search', START, { q: '{ kind = server } | compare({ status = error })' })
  await texts(compared.locator('.compare td').first()).toEqual([`span.customer.id ${CUSTOMER}`])
})

test('an empty overview turns Live on, and ages advance', async () => {
  const page = await open('overview', null, { from: '5m' })
  await page.clock.install()
  await page.reload()
  await page.getByRole('heading', { name: 'Connect your application' }).waitFor()
  await page.clock.fastForward('00:05')
  await page.getByRole('button', { name: 'Live', pressed: true }).waitFor()
  await page.getByRole('link', { name: 'Errors', exact: true }).click()
  await page.getByRole('button', { name: 'Live', pressed: false }).waitFor()
  await page.getByRole('combobox', { name: 'Time' }).selectOption('3h')
  await page
    .getByRole('link', { name: / min ago$/ })
    .first()
    .waitFor()
  await page.clock.fastForward('02:00:00')
  await page
    .getByRole('link', { name: / h ago$/ })
    .first()
    .waitFor()
})
