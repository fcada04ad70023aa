import { gzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { JAEGER, ZIPKIN } from '../../../dev/foreign.mjs'
import { ODD, oddTraces } from '../../../dev/odd.mjs'
import { otlpRequest } from '../../../dev/otlp.mjs'
import { buildTrace } from '../build'
import { writeJson } from '../json'
import { details } from '../otlp'
import { readTraceFile } from './read'

const read = (content: string | Buffer) => readTraceFile(new Blob([new Uint8Array(Buffer.from(content))]))
const spansOf = async (content: string | Buffer) =>
  [...(await read(content)).traces].map(([id, spans]) =>
    buildTrace(id, spans).ordered.map((span, i) => details(i, span)),
  )

const request = (id: string) =>
  otlpRequest(oddTraces(1_797_900_000_000).filter((span) => span.traceId === id))
const [first, second] = [request(ODD.outlives), request(ODD.tiny)]
const whole = JSON.stringify({ resourceSpans: [...first.resourceSpans, ...second.resourceSpans] })
const lines = `${JSON.stringify(first)}\n${JSON.stringify(second)}\n`
const indented = JSON.stringify(JSON.parse(whole), null, 2)

test.each([
  ['JSON lines', lines],
  ['CRLF', lines.replaceAll('\n', '\r\n')],
  ['a BOM', `\ufeff${whole}`],
  ['UTF-16 LE', Buffer.from(`\ufeff${lines}`, 'utf16le')],
  ['UTF-16 BE without a BOM', Buffer.from(indented, 'utf16le').swap16()],
  ['gzip', gzipSync(lines)],
  ['indented documents in a row', [first, second].map((part) => JSON.stringify(part, null, 2)).join('\n')],
  ['HTTP headers before it', `HTTP/1.1 200 OK\r\ncontent-type: application/json\r\n\r\n${indented}`],
  ['spans written twice', lines + lines],
  ['an array of requests', JSON.stringify([first, second])],
  ['times as numbers', whole.replace(/(UnixNano":)"(\d+)"/g, '$1$2')],
  ['snake case', whole.replace(/"\w+":/g, (key) => key.replace(/[A-Z]/g, '_$&').toLowerCase())],
  ["Tempo's API v2", `{"trace":${whole}}`],
  ["Jaeger's API v3", `{"result":${whole}}`],
  [
    "Grafana's download",
    whole.replace('resourceSpans', 'batches').replaceAll('scopeSpans', 'instrumentationLibrarySpans'),
  ],
])('OTLP with %s', async (_, content) => {
  const traces = await spansOf(content)
  expect(traces.map((spans) => spans.length)).toEqual([3, 3])
  expect(traces).toEqual(await spansOf(whole))
})

test('different reports with one span ID are all kept', async () => {
  const span = { traceId: '1'.repeat(32), id: '2'.repeat(16) }
  const reports = [
    { ...span, timestamp: 1_797_900_000_000_000, duration: 1 },
    { ...span, timestamp: 1_797_900_000_000_000, duration: 9 },
    { ...span, tags: { late: 'a' } },
    { ...span, tags: { late: 'b' } },
  ]
  const { traces } = await read(JSON.stringify([...reports, ...reports]))
  expect([...traces.values()].map(({ spans }) => spans.length)).toEqual([4])
})

test.each([
  ['Jaeger', JAEGER],
  ['one trace of Jaeger', JAEGER.data[0]],
  ['Zipkin', ZIPKIN],
  ['a list of Zipkin traces', [ZIPKIN]],
])('%s', async (_, json) => {
  const [[client, server] = []] = await spansOf(JSON.stringify(json))
  expect(client).toMatchObject({
    traceId: '00000000000000000bcdef0123456789',
    service: 'web',
    kind: 'client',
  })
  expect(server).toMatchObject({
    parentId: '00000000000000a1',
    name: 'load cart',
    kind: 'server',
    status: 'error',
    startNanos: '1797900000005000000',
    attributes: [{ key: 'items', value: '3' }],
    events: [{ name: 'retry', at: 1e6 }],
  })
  expect(server?.id).not.toBe(client?.id)
})

test('a trace that is saved as OTLP JSON reads the same', async () => {
  const [trace] = (await read(JSON.stringify(JAEGER))).traces.values()
  expect(await spansOf(writeJson(trace?.spans ?? []))).toEqual(await spansOf(JSON.stringify(JAEGER)))
})

test('what is skipped or missing is reported', async () => {
  expect((await read(lines.slice(0, -20))).warnings).toEqual(['Skipped invalid JSON at line 2.'])
  const { traces } = await read(`{"trace":${whole},"status":"PARTIAL","message":"too large"}`)
  expect(traces.get(ODD.tiny)).toMatchObject({ partial: true, message: 'too large' })
})

test.each([2, 10])("the Collector's protobuf file may end %d bytes into a message", async (length) => {
  const field = (number: number, ...parts: Buffer[]) => {
    const body = Buffer.concat(parts)
    return Buffer.concat([Buffer.from([(number << 3) | 2, body.length]), body])
  }
  const message = field(1, field(2, field(2, field(1, Buffer.alloc(16, 1)), field(2, Buffer.alloc(8, 2)))))
  const framed = Buffer.concat([Buffer.from([0, 0, 0, message.length]), message])
  const { traces, warnings } = await read(Buffer.concat([framed, framed.subarray(0, length)]))
  expect([...traces.keys()]).toEqual(['01'.repeat(16)])
  expect(warnings).toEqual(['The file is truncated: its last message was skipped.'])
})

test.each([
  ['', 'is empty'],
  [whole.slice(0, 500), 'is truncated'],
  [indented.slice(0, 500), 'is truncated'],
  ['{"resourceSpans":[],}', 'is not valid JSON'],
  ['<!doctype html><title>Sign in</title>', 'is HTML'],
  ['{"trace":{},"metrics":{}}', 'has no spans'],
  ['{"resourceSpans":[{"scopeSpans":7},null]}', 'has no spans'],
  ['{"traces":[{"traceID":"1"}]}', 'is a search result'],
  ['{"resourceLogs":[]}', 'logs or metrics'],
  ['{"name":"x","version":1}', 'its keys are name, version'],
  ['[{"traceId":"1","id":"1","binaryAnnotations":[]}]', 'format v1'],
  ['PK\u0003\u0004', 'ZIP'],
  [Buffer.from([0x28, 0xb5, 0x2f, 0xfd]), 'zstd'],
  [Buffer.from([0, 0, 0, 4, 0x28, 0xb5, 0x2f, 0xfd]), 'Export without `compression`'],
  [gzipSync(lines).subarray(0, 60), 'gzip file that is truncated'],
  [Buffer.from([0x0a, 0x7f, 0x01, 0x02]), 'not valid OTLP protobuf'],
])('a file that cannot be read names the cause, %#', async (content, message) => {
  await expect(read(content)).rejects.toThrow(message)
})
