import { expect, test } from 'vitest'
import { echoBounds, ECHOES, echoQuery } from './echoes'
import { groupErrors } from './groups'
import { probesOf, unconfirmed } from './handled'
import { ADDED, OPERATION, TYPE, withLabels } from './labels'
import { answersAt } from './peers'
import { sourcesOf } from './sources'
import { masked, template, templatePattern } from './template'

const shown = (parts: ReturnType<typeof template>) =>
  parts.map((part) => (part.pattern ? masked(part) : part.text)).join('')

test.each([
  ['order 17 not found', 'order * not found'],
  ['dial tcp 10.0.3.7:5432: i/o timeout after 1.5s.', 'dial tcp *: i/o timeout after *.'],
  ['user ann@example.org, id 3f2b8c1e-aaaa-4bbb-8ccc-0123456789ab', 'user *, id *'],
  [`can't open 'a b' (key "x")`, `can't open * (key *)`],
  ['HTTP 502 from /orders/17', 'HTTP 502 from /orders/*'],
  ['boom\n  at main.go:12', 'boom…'],
  [`7 ${'word '.repeat(100)}`, `*${' word'.repeat(40)}…`],
  ['\nInvalid call 7:\n\nTimed out\nat x', '\nInvalid call *: … Timed out…'],
  [
    'Invalid `f()` invocation in\n/app/a.ts:3:1\n\n  2 x\n→ 3 f(\nNo row 7',
    'Invalid `f()` invocation in … No row *',
  ],
  ['Not valid:\n - a\n - b', 'Not valid:…'],
  ['注文'.repeat(585), `${'注文'.repeat(100)}注…`],
  ['😀'.repeat(500), `${'😀'.repeat(101)}…`],
  ['x'.repeat(5000), `${'x'.repeat(200)}…`],
  [`5" isn't 'closed`, `*" isn't 'closed`],
  ['', ''],
])('%j is masked, and its pattern matches it', (message, expected) => {
  const parts = template(message)
  expect(shown(parts)).toBe(expected)
  expect(message).toMatch(new RegExp(`^(?:${templatePattern(parts)})$`, 's'))
})

test('the pattern of a message with several lines does not match a longer first line', () => {
  expect('timeout in pool').not.toMatch(
    new RegExp(`^(?:${templatePattern(template('timeout\n at x'))})$`, 's'),
  )
})

test('a pattern matches only the messages of its own template', () => {
  const words = [
    '7',
    '-7',
    '7.',
    '404:',
    '900100',
    '1.5',
    'a7',
    '7-a',
    'a@b',
    '@a',
    'a',
    '-',
    '"a"',
    '"a\nb"',
    "'7'",
  ]
  const messages = ['at', 'code', 'code:'].flatMap((before) =>
    words.flatMap((word) => [`${before} ${word} b`, `${before}=${word}`, `${before}${word}`]),
  )
  const patterns = messages.map((message) => templatePattern(template(message)))
  for (const pattern of patterns) {
    const matched = messages.filter((message) => new RegExp(`^(?:${pattern})$`, 's').test(message))
    expect(matched, pattern).toEqual(messages.filter((_, i) => patterns[i] === pattern))
  }
})

test('a type that is a number is selected as one', () => {
  const numeric = {
    ...failed('a', 1, '', '11000', 'duplicate'),
    literals: { 'event.exception.type': '11000' },
  }
  expect(groupErrors([numeric])[0]?.condition).toBe(
    'event.exception.type = 11000 && event.exception.message = "duplicate"',
  )
})

const failed = (service: string, value: number, statusMessage: string, type?: string, message?: string) => ({
  labels: {
    'resource.service.name': service,
    name: 'GET /',
    statusMessage,
    ...(type && { 'event.exception.type': type }),
    ...(message && { 'event.exception.message': message }),
  },
  literals: {},
  value,
})

test('errors are grouped by exception, else by status message, else by operation', () => {
  const groups = groupErrors([
    failed('a', 2.5, 'x', 'Timeout', 'order 1 took 30s'),
    failed('b', 4, 'y', 'Timeout', 'order 2 took 30s'),
    failed('a', 3, 'x', 'Other'),
    failed('a', 2, 'port 80 closed'),
    failed('a', 1, ''),
  ])
  expect(groups.map((group) => [group.type, shown(group.parts), group.count, group.services])).toEqual([
    ['Timeout', 'order * took 30s', 6.5, ['b', 'a']],
    ['Other', '', 3, ['a']],
    ['', 'port 80 closed', 2, ['a']],
    ['', '', 1, ['a']],
  ])
  expect(groups.slice(1).map((group) => group.condition)).toEqual([
    'event.exception.type = "Other" && ((event.exception.message = nil) || (event.exception.message = "nil"))',
    'statusMessage = "port 80 closed"',
    'statusMessage = "" && name = "GET /"',
  ])
})

test('errors that only pass on those of a child come last, however many they are', () => {
  const all = [failed('a', 340, 'payment failed'), failed('b', 100, 'HTTP 502'), failed('c', 85, 'timeout 1')]
  const groups = groupErrors(all, [failed('a', 339, 'payment failed'), failed('b', 50, 'HTTP 502')])
  expect(groups.map(({ count, isEcho }) => [count, isEcho])).toEqual([
    [100, false],
    [85, false],
    [340, true],
  ])
  expect(echoQuery('{ .a = 1 } with(x=1)')).toBe(`${ECHOES} | { .a = 1 } with(x=1)`)
  expect(echoQuery('{} | count() > 1')).toBe(ECHOES)
})

test('of messages that stand for their templates nothing is unmasked', () => {
  expect(
    shown(groupErrors([withLabels(failed('a', 1, 'order 1'), { [ADDED.example]: 'true' })])[0]!.parts),
  ).toBe('order *')
})

test('services are ordered by all their messages together', () => {
  const values = [failed('a', 3, 'order 1'), failed('b', 2, 'order 2'), failed('b', 2, 'order 3')]
  expect(groupErrors(values)[0]!.services).toEqual(['b', 'a'])
})

test('an exception without a type shows a status message that says more', () => {
  const values = [
    failed('a', 3, 'timeout', '', 'error occurred'),
    failed('a', 2, 'full', '', 'disk full'),
    failed('a', 1, 'x', 'Gone', 'y'),
  ]
  expect(groupErrors(values).map(({ status }) => status)).toEqual(['timeout', '', ''])
})

test('counts by operation and type bound the echoes of each message', () => {
  const failures = [
    failed('a', 8, '', 'Mixed', 'x'),
    failed('a', 2, '', 'Mixed', 'y'),
    failed('b', 5, '', 'Mixed', 'x'),
    failed('a', 4, '', 'Later', 'z'),
  ]
  const { fewest, most } = echoBounds(
    failures,
    [failed('a', 10, '', 'Mixed'), failed('b', 5, '', 'Mixed')],
    [failed('a', 7, '', 'Mixed')],
    [...OPERATION, TYPE],
  )
  expect(fewest.map(({ value }) => value)).toEqual([5, 0, 0])
  expect(most.map(({ value }) => value)).toEqual([7, 2, 0, 4])
})

test('the pattern of a preamble does not match a message with a reason below it', () => {
  const pattern = new RegExp(`^(?:${templatePattern(template('Not valid:\n - a'))})$`, 's')
  expect(['Not valid:\n - b', 'Not valid:\nNo row'].map((text) => pattern.test(text))).toEqual([true, false])
})

test.each<[string, Record<string, number>, string[]]>([
  [
    'codes, also rare ones',
    { '401 Error 7': 1, '503 Error 8': 1, '503 Error 9': 1 },
    ['503 Error *', '401 Error 7'],
  ],
  ['leading codes', { 'ORA-00060: x': 2, 'ORA-01017: x': 1 }, ['ORA-00060: x', 'ORA-01017: x']],
  ['frequent values', { "'a'": 30, "'b'": 20, "'c'": 1 }, ["'a'", "'b'", "'c'"]],
  ['no rare IDs', { 'no ORD-1234': 2, 'no ORD-1235': 1 }, ['no *']],
  ['no IDs beside a frequent one', { 'user 1': 90, 'user 2': 1 }, ['user *']],
  ['no large set', Object.fromEntries(Array.from({ length: 13 }, (_, i) => [`user ${i}`, 50])), ['user *']],
])('messages are told apart by %s', (_, counts, expected) => {
  const values = Object.entries(counts).map(([message, count]) => failed('a', count, message))
  expect(groupErrors(values).map(({ parts }) => shown(parts))).toEqual(expected)
})

test('a sampling weight makes no value frequent, and each variant has its own echoes', () => {
  const values = [failed('a', 20, 'user 1'), failed('a', 20, 'user 2')]
  expect(groupErrors(values, [], 20)).toHaveLength(1)
  expect(groupErrors(values, values.slice(1)).map(({ isEcho }) => isEcho)).toEqual([false, true])
})

test('only exceptions that the status message does not repeat may have been handled', () => {
  const values = [failed('a', 1, 'Gone: no row', '', 'no row'), failed('a', 1, 'x', '', 'try 1 failed')]
  expect(unconfirmed(values).map(({ is }) => is)).toEqual(['event.exception.message =~ "try .*"'])
})

test('any two of seven exceptions are apart in some probe, and each is in one', () => {
  const candidates = [...'abcdefg'].map((is) => ({ is, isNot: '' }))
  const probes = probesOf(candidates)
  const places = candidates.map((one) => probes.map((some) => Number(some.includes(one))).join(''))
  expect(new Set([...places, '000']).size).toBe(8)
  expect(probesOf(candidates.slice(0, 1))).toHaveLength(1)
})

test('only a peer without a name of its own is looked up among server spans', () => {
  expect(answersAt('10.0.0.7:2379').replaceAll('span.server.', '')).toBe(
    'kind = server && (address = "10.0.0.7:2379" || (address = "10.0.0.7" && port = 2379))',
  )
  const peers = ['[fd00::7]:81', 'localhost:81', 'stock:81', 'localhost', 'stock', '']
  expect(peers.filter((peer) => answersAt(peer))).toEqual(peers.slice(0, 2))
})

test('each span without an exception has one source', () => {
  const found = [{ 'span.error.type': 'A' }, { 'span.exception.type': 'B', 'span.error.message': 'b' }]
  expect(sourcesOf(found, true).map(({ condition }) => condition.replaceAll('span.', ''))).toEqual([
    'exception.type != nil && error.message != nil',
    'exception.type = nil && error.type != nil && error.message = nil',
    'exception.type = nil && error.type = nil && error.message = nil',
  ])
  expect(sourcesOf(found, false)).toHaveLength(6)
  expect(sourcesOf([], true)).toEqual([])
})
