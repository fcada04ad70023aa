// Logins with tokens and at a real OIDC provider: over plain HTTP, at a name that is not localhost, below a prefix.
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { beforeAll, expect, onTestFinished, test } from 'vitest'
import { dist, freePort, startBackend, type Backend } from '../dev/backend.mjs'
import { HOST } from '../dev/browser.mjs'
import { startFront } from '../dev/front.mjs'
import { id, send } from '../dev/otlp.mjs'
import { startProvider } from '../dev/provider.mjs'
import { findings } from './axe'
import { MINUTE, span, texts } from './fixture'
import { administer, createToken, pasteToken } from './gateway'
import { usePages } from './pages'

const openPage = usePages()
const TRACE = id(16)
const LINK = `#/trace/${TRACE}?tenant=green`
const CREDENTIAL = 'vivace.credential'
const BOTH = { realms: [{ tenant: 'blue' }, { tenant: 'green' }] }
let backend: Backend
let provider: Awaited<ReturnType<typeof startProvider>>
let [url, reader, writer, clusterPort] = ['', '', '', 0]

const oidc = (redirect_url: string) => ({
  issuer: provider.issuer,
  audience: ['explorer'],
  client_id: 'explorer',
  redirect_url,
  username_claim: 'email',
  rules: [
    { claim: 'groups', regex: 'traces-(.+)', policy: '$1' },
    // Only a policy that is spelled out grants the scope operator.
    { claim: 'groups', regex: 'traces-sre', policy: 'sre' },
  ],
})

beforeAll(async () => {
  const port = await freePort()
  clusterPort = await freePort()
  url = `http://${HOST}:${port}/tracing/tempo/ui/`
  provider = await startProvider([url, `http://${HOST}:${clusterPort}/tempo/ui/`])
  const gateway = { enabled: true, auth: { modes: ['token', 'oidc'] }, oidc: oidc(url) }
  backend = await startBackend({ tenants: true, prefix: '/tempo', config: { gateway } })
  const front = await startFront({ dist, backend: backend.url, port, mount: '/tracing', prefix: '/tempo' })
  reader = await createToken(backend, 'reader', BOTH)
  writer = await createToken(backend, 'writer', { scopes: ['traces:write'], realms: [{ tenant: '*' }] })
  const start = Date.now() - 5 * MINUTE
  await send(backend.receiver, [span(start, { name: 'in blue' })], 'blue', writer)
  await send(backend.receiver, [span(start, { name: 'in green', traceId: TRACE })], 'green', writer)
  return async () => {
    front.close()
    provider.close()
    await backend.stop()
  }
})

const open = (hash: string, at = url) => openPage(hash, {}, at, provider.issuer)
const titled = (page: Page, name: string) => page.getByRole('heading', { level: 1, name }).waitFor()
const alerted = (page: Page, text: string | RegExp) =>
  page.getByRole('alert').getByText(text).first().waitFor()
const click = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).first().click()
const stored = async (page: Page) =>
  JSON.parse((await page.evaluate((key) => sessionStorage.getItem(key), CREDENTIAL)) ?? '{}').secret as string

async function signOn(page: Page, user: string): Promise<void> {
  await click(page, 'Log in with single sign-on')
  await page.getByLabel('User').fill(user)
  await click(page, 'Continue')
}

test('a token opens a shared link, stays out of URLs, and is gone after the logout', async () => {
  const page = await open(LINK)
  const urls: string[] = []
  page.on('request', (request) => urls.push(request.url()))
  await page.getByText('This connection is not encrypted').waitFor()
  await pasteToken(page, `${reader.slice(0, -6)}000000`)
  await alerted(page, 'Authentication failed: the token is not valid')
  expect(await findings(page)).toEqual([])
  await pasteToken(page, writer)
  await alerted(page, 'Access denied: this request needs the scope traces:read')
  await pasteToken(page, 'tgw1_…')
  await alerted(page, 'This is not a token')
  await pasteToken(page, ` Bearer ${reader} `)
  await titled(page, 'in green')
  expect(await findings(page)).toEqual([])
  const saved = page.waitForEvent('download')
  await click(page, 'JSON')
  await saved

  await page.getByRole('search').getByRole('searchbox').fill(`{ name = "${reader}" }`)
  await page.keyboard.press('Enter')
  await titled(page, 'No trace matches')
  const address = page.url()
  expect(address).toContain('REDACTED')
  const kept = await page.evaluate(() => JSON.stringify(localStorage))
  expect([...urls, page.url(), kept].filter((text) => text.includes(reader))).toEqual([])
  expect(await page.context().cookies()).toEqual([])

  const tab = await page.context().newPage()
  await tab.goto(page.url())
  await titled(tab, 'Log in to Vivace')
  await click(page, 'Log out')
  await titled(page, 'Log in to Vivace')
  expect(await stored(page)).toBeUndefined()
})

test('a reader picks among its tenants, and needs no operator scope', async () => {
  const page = await open('')
  const refused: string[] = []
  await pasteToken(page, reader)
  page.on('response', (response) => response.status() === 403 && refused.push(response.url()))
  await page.getByRole('link', { name: 'in blue' }).waitFor()
  await click(page, 'Tenant blue')
  await texts(page.getByRole('group', { name: 'Your tenants' }).getByRole('button')).toEqual([
    'blue',
    'green',
  ])
  expect(await findings(page)).toEqual([])
  await click(page, 'green')
  await page.getByRole('link', { name: 'in green' }).waitFor()
  await page.getByRole('link', { name: 'Status', exact: true }).click()
  await titled(page, 'Status needs the scope operator')
  expect(refused).toEqual([])
  await page.goto(`${url}#/search?tenant=red`)
  await alerted(page, /^Access denied: .*red/)
})

test('an operator of all tenants names one, and copies a command without the credential', async () => {
  const token = await createToken(backend, 'sre', {
    scopes: ['traces:read', 'operator'],
    realms: [{ tenant: '*' }],
  })
  const page = await open('')
  await pasteToken(page, token)
  await page.getByRole('textbox', { name: /Tenant/ }).fill("o'clock")
  await click(page, 'Use it')
  await page.getByRole('cell', { name: 'otlp http' }).waitFor()
  const command = await page.locator('.command').innerText()
  expect(command).not.toContain(token)
  const env = { ...process.env, VIVACE_TOKEN: writer }
  expect(execFileSync('bash', ['-c', command], { encoding: 'utf8', env, stdio: 'pipe' })).toContain('200 OK')
  await page.getByRole('link', { name: 'Status', exact: true }).click()
  await titled(page, 'Ready')
  await click(page, 'Parts of the server')
  await page.getByText('query-frontend').waitFor()
})

test('limits are waited for or named, and a revoked token leads to the login and back', async () => {
  const token = await createToken(backend, 'limited', { ...BOTH, limits: { read_requests_per_second: 3 } })
  const page = await open('#/errors?tenant=green')
  await pasteToken(page, token)
  await page.getByText('No failed spans match').waitFor()
  const policy = { name: 'limited', scopes: ['traces:read'], ...BOTH }
  await administer(backend, 'PUT', 'accesspolicies/limited', {
    ...policy,
    limits: { read_requests_per_second: 1 },
  })
  await page.getByRole('link', { name: 'Map', exact: true }).click()
  await alerted(page, /^Too many requests: .*read_requests_per_second/)
  await administer(backend, 'DELETE', 'tokens/limited')
  await page.goto(url + LINK)
  await alerted(page, 'Authentication failed: token limited was revoked')
  await pasteToken(page, reader)
  await titled(page, 'in green')
})

test('OIDC keeps the view through the login and through an expiry', async () => {
  const page = await open(LINK)
  expect(await page.evaluate(() => [isSecureContext, 'subtle' in crypto])).toEqual([false, false])
  const asked = page.waitForRequest(`${provider.issuer}/auth?*`)
  await signOn(page, 'reader')
  const params = new URL((await asked).url()).searchParams
  expect(params.get('code_challenge_method')).toBe('S256')
  await titled(page, 'in green')
  await page.getByText('reader@shop.example').waitFor()
  await expect.poll(() => page.url()).toContain(`/ui/#/trace/${TRACE}?`)
  expect(await page.context().cookies(url)).toEqual([])

  const expired = provider.aged(await stored(page))
  const credential = JSON.stringify({ source: 'oidc', secret: expired })
  await page.evaluate(([key, value]) => sessionStorage.setItem(key!, value!), [CREDENTIAL, credential])
  await page.goto(`${url}#/search?from=3h&tenant=blue`)
  await page.locator('.results').getByRole('link', { name: 'in blue' }).waitFor()
  await expect.poll(() => page.url()).toBe(`${url}#/search?from=3h&tenant=blue`)
  expect(await stored(page)).not.toBe(expired)

  // The provider still has a session, and must ask all the same.
  await click(page, 'Log out')
  await page.getByRole('button', { name: 'Log in with single sign-on' }).click()
  await page.getByLabel('User').waitFor()
})

test('a login that fails says why, and keeps no credential', { timeout: 120_000 }, async () => {
  const page = await open(LINK)
  const tamper = (key: string) =>
    page.addInitScript((name) => {
      const pending = JSON.parse(sessionStorage.getItem('vivace.login') ?? 'null')
      if (pending)
        sessionStorage.setItem('vivace.login', JSON.stringify({ ...pending, [name]: 'x'.repeat(43) }))
    }, key)
  await click(page, 'Log in with single sign-on')
  await click(page, 'Deny')
  await alerted(page, 'refused the login: access_denied (not today)')
  await signOn(page, 'stranger')
  await alerted(page, /^Access denied: no rule in gateway.oidc.rules maps "stranger@shop.example"/)
  // Or the provider would log the same user in again.
  await tamper('nonce')
  await signOn(page, 'stranger')
  await alerted(page, 'its nonce differs')
  for (const [key, message] of [
    ['verifier', 'the provider rejected the code or its verifier'],
    ['state', 'was not started in this tab'],
  ] as const) {
    await tamper(key)
    await signOn(page, 'stranger')
    await alerted(page, message)
  }
  await expect.poll(() => page.url()).toBe(url + LINK)
  expect(await stored(page)).toBeUndefined()

  const elsewhere = await open(LINK, url.replace(HOST, '127.0.0.1'))
  await expect.poll(() => elsewhere.getByRole('link', { name: url }).getAttribute('href')).toBe(url + LINK)
  await elsewhere.emulateMedia({ colorScheme: 'dark' })
  await elsewhere.setViewportSize({ width: 360, height: 740 })
  await elsewhere.locator(':root[data-theme=dark]').waitFor()
  expect(await findings(elsewhere)).toEqual([])
})

test('before the gateway is initialized the page says so; then anonymous readers may log in', async () => {
  const gateway = { enabled: true, auth: { modes: ['token', 'anonymous'] }, anonymous: { policy: 'public' } }
  const own = await startBackend({ config: { gateway }, init: false })
  const front = await startFront({ dist, backend: own.url })
  onTestFinished(async () => {
    front.close()
    await own.stop()
  })
  const page = await open('', front.url)
  await alerted(page, /^Service unavailable: .*vivace gateway init/)
  own.init()
  const token = await createToken(own, 'public', { realms: [{ tenant: 'single-tenant' }] })
  await click(page, 'Retry')
  await titled(page, 'No spans in this time')
  await click(page, 'Log in')
  await pasteToken(page, token)
  await page.getByRole('button', { name: 'Log out' }).waitFor()
})

test('behind -target=gateway, which forwards the page from a query frontend', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'vivace-explorer-'))
  const cluster_key_file = join(folder, 'cluster.key')
  writeFileSync(cluster_key_file, randomBytes(32).toString('base64'))
  const started: Backend[] = []
  onTestFinished(async () => {
    await Promise.all(started.map((one) => one.stop()))
    rmSync(folder, { recursive: true })
  })
  const start = async (target: string, more: object, options: object) => {
    const memberlist = { bind_addr: ['127.0.0.1'], advertise_addr: '127.0.0.1', bind_port: await freePort() }
    const ingest = { kafka: { address: `127.0.0.1:${await freePort()}`, topic: 'unused' } }
    const config = { target, memberlist, ingest, gateway: { enabled: true, cluster_key_file, ...more } }
    started.push(await startBackend({ tenants: true, prefix: '/tempo', config, ...options }))
    return started.at(-1)!
  }
  // Without queriers and Kafka it serves the page, and never gets ready.
  const frontend = await start('query-frontend', {}, { init: false, probe: '/tempo/ui/' })
  const address = { http_address: new URL(frontend.url).host, grpc_address: frontend.grpc }
  const at = `http://${HOST}:${clusterPort}/tempo/ui/`
  const more = {
    auth: { modes: ['token', 'oidc'] },
    oidc: oidc(at),
    upstreams: { query_frontend: address, distributor: address },
  }
  const gateway = await start('gateway', more, { port: clusterPort })
  await createToken(gateway, 'sre', { scopes: ['traces:read', 'operator'], ...BOTH })
  const label_policies = [{ selector: '{ resource.service.name = "cart" }' }]
  const cart = await createToken(gateway, 'cart', { realms: [{ tenant: 'green', label_policies }] })

  const page = await open('#/operations', at)
  await signOn(page, 'sre')
  await page.getByRole('heading', { name: 'Storage and queries' }).waitFor()
  await page.getByRole('button', { name: 'Tenant blue', exact: true }).waitFor()
  await click(page, 'Log out')
  await pasteToken(page, cart)
  await titled(page, 'Status needs the scope operator')
  await page.goto(`${at}#/search?tenant=green`)
  await page.getByText('Your access policy shows only some spans').waitFor()
})
