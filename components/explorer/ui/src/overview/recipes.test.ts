import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { addresses, collector, LANGUAGES, variables } from './recipes'

const LOCAL = { ...addresses([], 'localhost'), tenant: '', needsToken: false }

test('the manual has the commands of the page', () => {
  const page = join(import.meta.dirname, '../../../../../docs/get-started/sending-traces.md')
  const manual = readFileSync(page, 'utf8')
  const languages = Object.values(LANGUAGES).map(({ install, run }) => `${install}\n${run}`)
  for (const block of [variables(LOCAL), collector(LOCAL), ...languages])
    expect(manual).toContain(`\n${block}\n\`\`\``)
})

test('a receiver on all interfaces is reached under the name of the page', () => {
  const receivers = [
    { name: 'otlp grpc', endpoint: '[::]:1' },
    { name: 'otlp http', endpoint: '0.0.0.0:2' },
  ]
  expect(addresses(receivers, 'traces')).toEqual({ http: 'traces:2', grpc: 'traces:1' })
  expect(variables({ ...LOCAL, ...addresses(receivers.slice(0, 1), 'traces') })).toContain(
    'ENDPOINT=http://traces:1\nexport OTEL_EXPORTER_OTLP_PROTOCOL=grpc\n',
  )
  expect(collector({ ...LOCAL, ...addresses(receivers.slice(1), 'traces') })).toContain(
    'otlp_http:\n    endpoint: "http://traces:2"',
  )
})

test('a tenant stays text in the shell', () => {
  const tenant = `a'"$(echo b)!,c=d`
  const script = `${variables({ ...LOCAL, tenant, needsToken: true })}\necho -n "$OTEL_EXPORTER_OTLP_HEADERS"`
  const env = { ...process.env, VIVACE_TOKEN: 'secret' }
  const headers = execFileSync('bash', ['-c', script], { env, encoding: 'utf8' })
  expect(headers.split(',').map(decodeURIComponent)).toEqual([
    `x-scope-orgid=${tenant}`,
    'authorization=Bearer secret',
  ])
})
