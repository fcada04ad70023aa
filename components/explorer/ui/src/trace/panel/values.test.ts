import { expect, test } from 'vitest'
import type { Attribute } from '../model'
import { readConversation } from './gen-ai'
import { formatJson, parseLeniently } from './json'
import { formatSql } from './sql'
import { collapsedLines, formatStack, isStackTrace } from './stack'
import type { Token } from './token'
import { reachedLimit, truncation } from './truncation'

const texts = (lines: Token[][] | null) =>
  lines?.map((line) =>
    line
      .map(({ text }) => text)
      .join('')
      .trimEnd(),
  )
const attributes = (map: Record<string, unknown> = {}): Attribute[] =>
  Object.entries(map).map(([key, value]) => ({
    key,
    type: 'string',
    value: typeof value === 'string' ? value : JSON.stringify(value),
  }))

test('JSON is indented with all its digits, also if it is truncated', () => {
  expect(texts(formatJson('{"id":4611686018427387905,"a":[1,2],"b":{},"c":[{"d":"x,{'))).toEqual([
    '{',
    '  "id": 4611686018427387905,',
    '  "a": [1, 2],',
    '  "b": {},',
    '  "c": [',
    '    {',
    '      "d": "x,{',
  ])
  for (const text of ['[INFO] started', '{id}', '[1] 2', 'plain']) expect(formatJson(text)).toBeNull()
})

test('JSON that is cut anywhere is read up to the cut', () => {
  const text = String.raw`[{"role":"user","n":-1.5,"ok":true,"parts":["a\"b\u00e9\\"]}]`
  for (let end = 1; end < text.length; end++)
    expect(parseLeniently(text.slice(0, end)), `${end}`).toBeInstanceOf(Array)
  expect(parseLeniently(text.slice(0, -8))).toMatchObject([{ parts: ['a"b'] }])
  expect(parseLeniently(text)).toEqual(JSON.parse(text))
})

test('SQL gets a line for each clause, and its strings stay whole', () => {
  const sql =
    "select extract(day from t) from a left join b on b.id = a.id where s = 'x from y' and n between 1 and 2 or id in (select id from c) limit 1"
  expect(texts(formatSql(sql))).toEqual([
    'select extract(day from t)',
    'from a',
    'left join b on b.id = a.id',
    "where s = 'x from y'",
    '  and n between 1 and 2',
    '  or id in (',
    '  select id',
    '  from c)',
    'limit 1',
  ])
  expect(texts(formatSql('SELECT a FROM b\n  WHERE c'))).toEqual(['SELECT a FROM b', '  WHERE c'])
  expect(formatSql('HGET cart 7')).toBeNull()
})

test.each([
  ['E: x\r\n\tat a.b(A.java:1)\r\n\tat a.c(A.java:2)\r\nCaused by: F\r\n\t... 2 more', [-1, 2, -1, 1]],
  [
    'Traceback (most recent call last):\n  File "a.py", line 1, in f\n    g()\n  File "a.py", line 2, in g\nKeyError: 1',
    [-1, 3, -1],
  ],
  ['goroutine 1 [running]:\nmain.(*S).run(0x1)\n\t/a/main.go:7 +0x1d\nmain.main()\n\t/a/main.go:3', [-1, 4]],
])('a stack trace is messages and frames, %#', (text, sections) => {
  expect(isStackTrace('details', text)).toBe(true)
  expect(formatStack(text).map(({ frames, lines }) => (frames ? 1 : -1) * lines.length)).toEqual(sections)
})

test.each([
  ['\tat a.b(A.java:1)\n', [4, 8]],
  ['  File "a.py", line 1, in f\n    g()\n', [4, 16]],
  ['  File "a.py", line 1, in f\n    g()\n    ^^^\n', [4, 24]],
  ['    |   File "a.py", line 1, in f\n    |     g(\n    |       1)\n    |     ^^^\n', [4, 32]],
])('the last two of ten frames are not collapsed, %#', (frame, range) => {
  expect(formatStack(frame.repeat(10)).map(collapsedLines)).toEqual([range])
  expect(formatStack(frame.repeat(3)).map(collapsedLines)).toEqual([null])
})

test.each([
  ['x'.repeat(10), 10],
  ['x'.repeat(9), undefined],
  ['x'.repeat(11), undefined],
  ['語'.repeat(3), 10],
])('%s has reached the limit %s', (value, limit) => {
  expect(reachedLimit({ key: '', type: 'string', value }, [0, 10])).toBe(limit)
})

test.each([
  ['http.request.body', 4, true],
  ['http.body', 2, true],
  ['http.body', 4, false],
  ['gen_ai.prompt', 2, false],
  ['gen_ai.prompt', 6, false],
  ['gen_ai', 6, true],
])('a value of %s with %i bytes has reached the limit for its key: %s', (key, bytes, reached) => {
  const rules = { 'http.*.body': 4, 'gen_ai.*': 0, 'gen*': 6 }
  const attribute_limits = Object.entries(rules).map(([key, max_bytes]) => ({ key, max_bytes }))
  const limit = truncation({ key, type: 'string', value: 'x'.repeat(bytes) }, [
    { max_attribute_bytes: 2, attribute_limits },
  ])
  expect(limit?.bytes).toBe(reached ? bytes : undefined)
})

const call = { function: { name: 'find', arguments: '{"id":7}' } }
test.each<[string, Record<string, unknown>, [string, Record<string, unknown>][]]>([
  [
    'messages with parts',
    {
      'gen_ai.system_instructions': [{ type: 'text', content: 'Be brief' }],
      'gen_ai.input.messages': [{ role: 'user', parts: [{ type: 'text', content: 'Hello' }] }],
      'gen_ai.output.messages': [
        { role: 'assistant', parts: [{ type: 'tool_call', name: 'find', arguments: { id: 7 } }] },
      ],
    },
    [],
  ],
  [
    'an event for each message',
    {},
    [
      ['gen_ai.system.message', { content: 'Be brief' }],
      ['gen_ai.user.message', { 'gen_ai.event.content': { content: 'Hello' } }],
      ['gen_ai.choice', { message: { tool_calls: [call] } }],
    ],
  ],
  [
    'prompt and completion events',
    {},
    [
      [
        'gen_ai.content.prompt',
        {
          'gen_ai.prompt': [
            { role: 'system', content: 'Be brief' },
            { role: 'user', content: 'Hello' },
          ],
        },
      ],
      ['gen_ai.content.completion', { 'gen_ai.completion': [{ role: 'assistant', tool_calls: [call] }] }],
    ],
  ],
  [
    'indexed keys',
    {
      'gen_ai.completion.0.tool_calls.0.name': 'find',
      'gen_ai.completion.0.tool_calls.0.arguments': '{"id":7}',
      'gen_ai.prompt.10.content': 'Hello',
      'gen_ai.prompt.2.role': 'system',
      'gen_ai.prompt.2.content': 'Be brief',
    },
    [],
  ],
  [
    "OpenInference's parts",
    {
      'llm.input_messages.0.message.role': 'system',
      'llm.input_messages.0.message.content': 'Be brief',
      'llm.input_messages.0.message.contents.0.message_content.text': 'Be brief',
      'llm.input_messages.1.message.contents.0.message_content.type': 'text',
      'llm.input_messages.1.message.contents.0.message_content.text': 'Hello',
      'llm.output_messages.0.message.contents.0.message_content.type': 'tool_use',
      'llm.output_messages.0.message.function_call_name': 'find',
      'llm.output_messages.0.message.function_call_arguments_json': '{"id":7}',
    },
    [],
  ],
])('a conversation as %s', (_, own, events) => {
  const { messages } = readConversation({
    attributes: attributes(own),
    events: events.map(([name, map]) => ({ name, at: 0, attributes: attributes(map) })),
  })
  expect(messages.map(({ role, parts }) => [role, parts])).toEqual([
    ['system', [{ label: '', text: 'Be brief' }]],
    ['user', [{ label: '', text: 'Hello' }]],
    ['assistant', [{ label: 'Tool call: find', text: '{"id":7}' }]],
  ])
})

test('the parts of a message are in order, and what they do not show stays an attribute', () => {
  const prefix = 'llm.input_messages.0.message.contents'
  const given = attributes({
    [`${prefix}.10.message_content.text`]: 'What is this?',
    [`${prefix}.2.message_content.type`]: 'image',
    [`${prefix}.2.message_content.image.image.url`]: 'https://example.com/a.png',
    [`${prefix}.2.message_content.id`]: 'a',
  })
  const { messages, used } = readConversation({ attributes: given, events: [] })
  expect(messages[0]?.parts).toEqual([
    { label: 'image', text: 'https://example.com/a.png' },
    { label: '', text: 'What is this?' },
  ])
  expect(given.map((item) => used.has(item))).toEqual([true, true, true, false])
})
