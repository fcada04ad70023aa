import { expect, test } from 'vitest'
import { contextAt } from './context'

const at = (marked: string) => contextAt(marked.replace('¦', ''), marked.indexOf('¦'))

test('after a scope only its keys fit, with dashes and dots', () => {
  expect(at('{ span.http.re¦')).toEqual({ kind: 'key', scope: 'span', from: 2 })
  expect(at('{ parent.res¦')).toEqual({ kind: 'key', scope: 'parent', from: 2 })
  expect(at('{ .a = 1 && resource.k8s-po¦ }')).toEqual({ kind: 'key', scope: 'resource', from: 12 })
})

test('after an operator values fit, also within quotes', () => {
  expect(at('{ span.http.route = ¦')).toEqual({ kind: 'value', attribute: 'span.http.route', from: 20 })
  expect(at('{ name="GET /pro¦')).toEqual({ kind: 'value', attribute: 'name', from: 7 })
})

test('in a list values fit', () => {
  expect(at('{ name in (¦')).toEqual({ kind: 'value', attribute: 'name', from: 11 })
  expect(at('{ name not in ("a,)", "b¦')).toEqual({ kind: 'value', attribute: 'name', from: 22 })
  expect(at('{ name in ("a") && na¦')).toEqual({ kind: 'attribute', from: 19 })
})

test('elsewhere in a filter any attribute fits', () => {
  expect(at('{¦')).toEqual({ kind: 'attribute', from: 1 })
  expect(at('{ .a = "x" && na¦')).toEqual({ kind: 'attribute', from: 14 })
  expect(at('{} | select(na¦')).toEqual({ kind: 'attribute', from: 12 })
})

test('after a pipe functions fit', () => {
  expect(at('{} | ra¦')).toEqual({ kind: 'function', from: 5 })
  expect(at('{}¦')).toBeNull()
})
