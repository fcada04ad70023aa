// Checks the table of core/semconv against OpenTelemetry's registry of attributes, as its package has it.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import * as table from './table'

const {
  BOOKKEEPING_NAMES: _bookkeeping,
  OPENTRACING_ERROR_EVENT: _ofOpenTracing,
  CONNECT_NAMES: _connects,
  LONG_POLL_SUFFIXES: _polls,
  ROUTELESS_NAMES: _routeless,
  POOL_WAIT_PATTERNS: _waits,
  RECEIVE_OPERATIONS: _operations,
  REQUEST_KINDS: _kinds,
  RESPONSE_WRITER_NAMES: _names,
  RESPONSE_WRITER_ATTRIBUTE: _ofAsgi,
  ...lists
} = table

const declarations = ['stable', 'experimental']
  .map((part) =>
    readFileSync(`node_modules/@opentelemetry/semantic-conventions/dist/${part}_attributes.d.mts`, 'utf8'),
  )
  .join('')

/** Each attribute, with the names that its deprecation notice refers to. */
const registry = new Map(
  declarations.split('/**').flatMap((entry) => {
    const name = /declare const ATTR_\w+ ?[:=] "([^"]+)"/.exec(entry)?.[1]
    const notice = /@deprecated (.*)/.exec(entry)?.[1] ?? ''
    return name ? [[name, [...notice.matchAll(/`([\w.]+)`/g)].map((match) => match[1]!)] as const] : []
  }),
)

/** Former names that are not read, with the reason. */
const LEFT_OUT: Record<string, string> = {
  'db.connection_string': 'may have credentials',
  'db.cosmosdb.status_code': 'is the status of HTTP',
  'db.elasticsearch.cluster.name': 'comes with a host',
  'db.redis.database_index': 'is only a number',
  'db.sql.table': 'is no statement',
  'error.message': 'has a successor only for feature flags',
  'http.host': 'only causes read it',
  'http.server_name': 'is of server spans',
  'net.host.name': 'is of server spans',
  'rpc.jsonrpc.error_code': 'has no code for overload',
  'tls.client.server_name': 'is of the TLS handshake',
}

test.each(Object.entries(lists))('%s has both sides of each renaming', (_, keys) => {
  // That name is older than the registry.
  expect(keys.filter((key) => !registry.has(key) && key !== 'messaging.destination')).toEqual([])
  const halves = [...registry].filter(
    ([name, successors]) =>
      successors.length > 0 &&
      !LEFT_OUT[name] &&
      keys.includes(name) !== successors.some((key) => keys.includes(key)),
  )
  expect(halves).toEqual([])
})

test('the deprecation notices are understood', () => {
  expect(registry.get('db.system')).toEqual(['db.system.name'])
})
