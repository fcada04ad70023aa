import { expect, test } from 'vitest'
import { ERROR_CASES } from '../../tests/error-cases'
import { errorOf, errorText } from './error'

const listed = (attributes: Record<string, string>) =>
  Object.entries(attributes).map(([key, value]) => ({ key, value }))

test.each(ERROR_CASES)('$name', ({ status, attributes, events, error }) => {
  const found = errorOf({
    statusMessage: status,
    attributes: listed(attributes),
    events: events.map((event) => ({ attributes: listed(event) })),
  })
  expect({ ...found, code: found.code.split(' ').at(-1) }).toEqual(error)
})

test.each([
  ['KeyError', "'CHF'", "KeyError: 'CHF'"],
  ['KeyError', 'KeyError: x', 'KeyError: x'],
  ['KeyError', '', 'KeyError'],
  ['', '', ''],
])('the type %j and the message %j read %j', (type, message, text) => {
  expect(errorText({ type, message, code: '' })).toBe(text)
})
