import type { TestProject } from 'vitest/node'
import { dist, startBackend } from '../dev/backend.mjs'
import { importShop } from '../dev/demo.mjs'
import { startFront } from '../dev/front.mjs'
import { largeTrace, ODD, oddTraces } from '../dev/odd.mjs'
import { send } from '../dev/otlp.mjs'

declare module 'vitest' {
  interface ProvidedContext {
    /** The page in front of a server with a shop's traces, and odd ones. */
    page: string
    /** The same behind a proxy's path and a prefix, of a server with tenants that has no spans. */
    tenantPage: string
  }
}

const HOUR = 3_600_000

export default async function setup(project: TestProject) {
  const [shopServer, tenantServer] = await Promise.all([
    startBackend({ config: { explorer: { log_link: 'https://logs.example/?trace={traceId}' } } }),
    startBackend({ tenants: true, prefix: '/tempo' }),
  ])
  const fronts = await Promise.all([
    startFront({ dist, backend: shopServer.url }),
    startFront({ dist, backend: tenantServer.url, mount: '/tracing', prefix: '/tempo' }),
  ])
  await importShop(shopServer.receiver)
  const now = Date.now()
  await send(shopServer.receiver, oddTraces(now))
  // Older than the first page looks, so that it does not hide the shop.
  await send(shopServer.receiver, largeTrace(now - 3 * HOUR, 10_000, ODD.medium))
  await send(shopServer.receiver, largeTrace(now - 3 * HOUR, 50_000))
  project.provide('page', fronts[0].url)
  project.provide('tenantPage', fronts[1].url)
  return async () => {
    for (const front of fronts) front.close()
    await Promise.all([shopServer.stop(), tenantServer.stop()])
  }
}
