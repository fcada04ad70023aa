// Starts the chromium on PATH, and notes everything that a page must not do.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { chromium } from 'playwright-core'

/** Leads to loopback, but is no secure context for the browser. */
export const HOST = 'vivace.test'

export async function launch() {
  const finder = join(import.meta.dirname, '../../../../core/testkit/browser.sh')
  const options = {
    executablePath: execFileSync(finder, { encoding: 'utf8' }).trim(),
    headless: true,
    args: [
      '--disable-gpu',
      '--disable-quic',
      '--no-first-run',
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-sync',
      '--no-proxy-server',
      `--host-resolver-rules=MAP ${HOST} 127.0.0.1`,
    ],
  }
  if (process.getuid?.() !== 0) {
    try {
      return await chromium.launch({ ...options, chromiumSandbox: true })
    } catch (error) {
      if (!/sandbox|namespace/i.test(String(error))) throw error
      // As in most containers. The tests open only their own pages.
      console.warn("Chromium's sandbox is not available; starting without it")
    }
  }
  return chromium.launch({ ...options, chromiumSandbox: false })
}

/**
 * A page with a list of what went wrong in it: console errors, violations of the policy, requests to other places.
 * @param {import('playwright-core').Browser} browser @param {string} url of the page @param {import('playwright-core').BrowserContextOptions} [options]
 * @param {string} [provider] the origin of an OIDC provider that it may navigate to
 */
export async function watchedPage(browser, url, options = {}, provider = '') {
  const context = await browser.newContext({ viewport: { width: 1360, height: 860 }, ...options })
  const page = await context.newPage()
  /** @type {string[]} */
  const faults = []
  page.on('console', (message) => {
    // A refused request is logged by the browser itself; the page shows the reason.
    if (message.type() === 'error' && !message.text().startsWith('Failed to load resource'))
      faults.push(message.text())
  })
  page.on('pageerror', (error) => faults.push(String(error)))
  context.on('request', (request) => {
    const target = request.url()
    if (request.isNavigationRequest() && new URL(target).origin === provider) return
    if (!/^(data|blob):/.test(target) && new URL(target).origin !== new URL(url).origin)
      faults.push(`foreign request: ${target}`)
  })
  await page.addInitScript(() => {
    document.addEventListener('securitypolicyviolation', (event) =>
      console.error(`policy: ${event.violatedDirective} ${event.blockedURI}`),
    )
  })
  return { page, context, faults }
}
