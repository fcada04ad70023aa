// A recorded fault of TrainTicket, from Nezha (Yu et al., ESEC/FSE 2023). The traces are not in this repository.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { onTestFinished, test } from 'vitest'
import { binary, dist, startBackend } from '../dev/backend.mjs'
import { startFront } from '../dev/front.mjs'
import { texts } from './fixture'
import { usePages } from './pages'

const folder = process.env['VIVACE_RECORDED'] ?? ''
const open = usePages()

test.runIf(folder)('the overview leads to the service whose network was delayed', async () => {
  const backend = await startBackend()
  onTestFinished(backend.stop)
  const front = await startFront({ dist, backend: backend.url })
  onTestFinished(front.close)
  const file = join(folder, 'trainticket-2023-01-30.pb.zst')
  execFileSync(binary(), ['import', '--server', backend.receiver, '--rate', '0', file], { stdio: 'pipe' })

  const page = await open('#/overview?from=1675079506000&to=1675079686000', {}, front.url)
  await page.getByRole('link', { name: 'Why is it slow?' }).click()
  await texts(page.locator('.verdict h2')).toEqual(['Most likely cause: ts-contacts-service'])
  await page.getByRole('link', { name: 'Example 1' }).first().click()
  await page.locator('.waited .chip', { hasText: 'HTTP GET → ts-contacts-service' }).waitFor()
})
