import { expect, test } from 'vitest'
import { fieldOf, fieldText, fieldValue, policySections, problemText, type Field } from './fields'
import { getAt, quoteLargeIntegers, setAt } from './json'

const field = (kind: Field['kind']): Field => ({ path: 'a', label: 'A', kind })

test.each<[Field['kind'], string, unknown]>([
  ['number', '0.5', 0.5],
  ['number', '', undefined],
  ['number', '1,5', '1,5'],
  ['number', '0x10', '0x10'],
  ['number', '9007199254740993', '9007199254740993'],
  ['text', ' 5', ' 5'],
  ['lines', 'a, b\n c', ['a, b', ' c']],
  ['check', 'false', false],
  ['json', '{\n  "a": 1\n}', { a: 1 }],
])('a field of the kind %s reads and shows %j', (kind, text, value) => {
  expect(fieldValue(field(kind), text)).toEqual(value)
  expect(fieldText(field(kind), value)).toBe(text)
})

test('a time survives its input, and JSON must be an object', () => {
  const time = '2030-01-31T12:00:05.000Z'
  expect(fieldValue(field('time'), fieldText(field('time'), time))).toBe(time)
  expect(() => fieldValue(field('json'), '[]')).toThrow('expected a JSON object')
  expect(() => fieldValue(field('json'), '{"a"')).toThrow()
})

test('no integer is rounded, and no string or fraction is touched', () => {
  const json = '[-9223372036854775808, 9007199254740991, 0.30000000000000004, 1e21, "\\" 9007199254740993"]'
  expect(JSON.parse(quoteLargeIntegers(json))).toEqual([
    '-9223372036854775808',
    9007199254740991,
    0.30000000000000004,
    1e21,
    '" 9007199254740993',
  ])
})

test('a field changes its own key only', () => {
  const policy = { body: { key: 'a', hash_salt: 's' }, limit: { percentage: 1 } }
  expect(setAt(policy, 'body.key', 'b')).toEqual({ ...policy, body: { key: 'b', hash_salt: 's' } })
  expect(setAt(policy, 'limit.percentage', undefined)).toStrictEqual({ body: policy.body })
  expect([getAt(policy, 'body.key'), getAt(policy, 'body.key.more')]).toEqual(['a', undefined])
})

test.each([
  ['ottl_condition', 'body.span[1]', 7, 'Span conditions', 'line 2, column 7: wrong'],
  ['ottl_condition', 'body.spanevent', 0, 'Event conditions', 'wrong'],
  ['and', 'body.and_sub_policy[0].type', 0, 'Body', 'and_sub_policy[0].type: wrong'],
  ['latency', 'limit.percentage', 0, 'Percent of all traces', 'wrong'],
  ['latency', 'labels', 0, undefined, 'labels: wrong'],
  ['of_a_newer_release', 'body.key', 0, 'Body', 'key: wrong'],
])('in %s, a problem at %s is shown at its field', (type, path, column, label, text) => {
  const problem = { path, code: 'invalid_value', message: 'wrong', ...(column && { column }) }
  const found = fieldOf(
    policySections(type).flatMap(({ fields }) => fields),
    problem,
  )
  expect([found?.label, problemText(problem, found)]).toEqual([label, text])
})
