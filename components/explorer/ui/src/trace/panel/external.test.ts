import { expect, test } from 'vitest'
import type { Attribute } from '../model'
import { externalLinks } from './external'

const text = (key: string, value: string): Attribute => ({ key, value, type: 'string' })
const span = {
  traceId: 'ab',
  id: 'cd',
  service: 'cart & co',
  attributes: [text('user.id', `a"\\'!/#\ud800`), text('up', '..'), text('nested', '{service}')],
  resource: [text('k8s.pod.name', 'cart-0')],
}
const START = Date.UTC(2026, 0, 2, 3, 4, 5)
const filled = (url: string): string | undefined =>
  externalLinks({ log_link: '', links: [{ name: 'Logs', url }] }, span, START)[0]?.url

test.each([
  ['{traceId}/{spanId}?s={service}', 'ab/cd?s=cart%20%26%20co'],
  ['?from={from}&to={to|iso}', `?from=${START - 60_000}&to=2026-01-02T03%3A14%3A05.000Z`],
  ['{resource.k8s.pod.name}?{span.nested}&{span.up}', 'cart-0?%7Bservice%7D&..'],
  ['?u={span.user.id}', "?u=a%22%5C'!%2F%23%EF%BF%BD"],
  ['?u={span.user.id|rison}', "?u=a%22%5C!'!!%2F%23%EF%BF%BD"],
  [
    '?q={"a":{app="{spanId}"}}{span.a="b"}{spanId|iso}{other}',
    '?q={"a":{app="cd"}}{span.a="b"}{spanId|iso}{other}',
  ],
])('%s', (template, expected) => {
  expect(filled(`https://logs.example/${template}`)).toBe(`https://logs.example/${expected}`)
})

test('a value stays one string of a query within JSON', () => {
  const url = filled('https://logs.example/?q={"expr":"\\"{span.user.id|json|json}\\""}') ?? ''
  const { expr } = JSON.parse(new URL(url).searchParams.get('q') ?? '') as { expr: string }
  expect(JSON.parse(expr)).toBe(span.attributes[0]?.value)
})

test.each([
  'https://logs.example/{span.absent}',
  'https://logs.example/{resource.user.id}',
  'https://logs.example/d/{span.up}/x',
  'https://logs.example{resource.k8s.pod.name}/',
  'javascript:alert(1)//https://logs.example/',
])('%s is no link', (template) => expect(filled(template)).toBeUndefined())

test('log_link comes first, and has only its own placeholders', () => {
  const log_link = 'https://{service}.example/{traceId}{span.up}{spanId|json}'
  expect(externalLinks({ log_link, links: [{ name: 'Pods', url: 'http://k8s' }] }, span, START)).toEqual([
    { name: 'Logs of this span', url: 'https://cart%20%26%20co.example/ab{span.up}{spanId|json}' },
    { name: 'Pods', url: 'http://k8s' },
  ])
  expect(externalLinks({ log_link: 'javascript:{traceId}' }, span, START)).toEqual([])
})
