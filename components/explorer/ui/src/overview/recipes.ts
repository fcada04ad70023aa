// What to run so that traces arrive. docs/get-started/sending-traces.md has the same commands.

/** Where spans are to be sent. */
export interface Destination {
  /** The OTLP receivers as `host:port`. One of them may be missing. */
  http: string | undefined
  grpc: string | undefined
  tenant: string
  /** Never the credential of the page: commands end up in chats and in the shell's history. */
  needsToken: boolean
}

/** `hostname` is that of the page. It stands in for all interfaces, and for receivers that the page does not know. */
export function addresses(
  receivers: { name: string; endpoint: string }[],
  hostname: string,
): Pick<Destination, 'http' | 'grpc'> {
  const [http, grpc] = ['otlp http', 'otlp grpc'].map((name) =>
    receivers.find((one) => one.name === name)?.endpoint.replace(/^(0\.0\.0\.0|\[::\])/, hostname),
  )
  return http || grpc ? { http, grpc } : { http: `${hostname}:4318`, grpc: `${hostname}:4317` }
}

const quoted = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`
const word = (text: string): string => (/^[\w.:/-]+$/.test(text) ? text : quoted(text))

/** Leaves nothing that a shell expands. */
const encoded = (text: string): string =>
  encodeURIComponent(text).replace(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16)}`)

export function variables({ http, grpc, tenant, needsToken }: Destination): string {
  const headers = [
    tenant && `x-scope-orgid=${encoded(tenant)}`,
    needsToken && 'authorization=Bearer%20$VIVACE_TOKEN',
  ].filter(Boolean)
  return [
    'SERVICE_NAME=my-service',
    `EXPORTER_OTLP_ENDPOINT=${word(`http://${http ?? grpc}`)}`,
    `EXPORTER_OTLP_PROTOCOL=${http ? 'http/protobuf' : 'grpc'}`,
    ...(headers.length > 0 ? [`EXPORTER_OTLP_HEADERS="${headers.join(',')}"`] : []),
    'METRICS_EXPORTER=none',
    'LOGS_EXPORTER=none',
  ]
    .map((line) => `export OTEL_${line}`)
    .join('\n')
}

export const LANGUAGES = {
  Python: {
    install:
      'pip install opentelemetry-distro opentelemetry-exporter-otlp\nopentelemetry-bootstrap -a install',
    run: 'opentelemetry-instrument python app.py',
  },
  'Node.js': {
    install: 'npm install @opentelemetry/api @opentelemetry/auto-instrumentations-node',
    run: 'node --require @opentelemetry/auto-instrumentations-node/register app.js',
  },
  Java: {
    install:
      'mvn dependency:copy -Dartifact=io.opentelemetry.javaagent:opentelemetry-javaagent:RELEASE -DoutputDirectory=. -Dmdep.stripVersion',
    run: 'java -javaagent:opentelemetry-javaagent.jar -jar app.jar',
  },
}

export function collector({ http, grpc, tenant, needsToken }: Destination): string {
  const exporter = grpc ? 'otlp_grpc' : 'otlp_http'
  const headers = [
    tenant && `x-scope-orgid: ${JSON.stringify(tenant)}`,
    needsToken && 'authorization: "Bearer ${env:VIVACE_TOKEN}"',
  ].filter(Boolean)
  return `# collector.yaml
receivers:
  otlp:
    protocols:
      http: {endpoint: "localhost:14318"}
exporters:
  ${exporter}:
    endpoint: "${grpc ?? `http://${http}`}"
    tls: {insecure: true}${headers.length > 0 ? `\n    headers: {${headers.join(', ')}}` : ''}
    sending_queue: {batch: {}}
service:
  pipelines:
    traces: {receivers: [otlp], exporters: [${exporter}]}`
}

/** Sends one span that begins now. */
export function curl({ http, tenant, needsToken }: Destination): string {
  const owner = tenant ? ` -H ${quoted(`X-Scope-OrgID: ${tenant}`)}` : ''
  const token = needsToken ? ' -H "Authorization: Bearer $VIVACE_TOKEN"' : ''
  const span =
    '{"traceId":"5b8efff798038103d269b633813fc60c","spanId":"eee19b7ec3c1b174","name":"hello","kind":2,' +
    `"startTimeUnixNano":"'$(date +%s)'000000000","endTimeUnixNano":"'$(date +%s)'500000000"}`
  const resource = '{"attributes":[{"key":"service.name","value":{"stringValue":"test"}}]}'
  return (
    `curl -i ${word(`http://${http}/v1/traces`)} -H 'content-type: application/json'${owner}${token} -d ` +
    `'{"resourceSpans":[{"resource":${resource},"scopeSpans":[{"spans":[${span}]}]}]}'`
  )
}
