import { expect, test } from 'vitest'
import { attributesOf, readCases } from '../../tests/cases'
import { isLongPoll, isRouteless } from './requests'

const behindProxies = readCases('requests.txt').filter((all) => Number(all('endpoint')[0]) > 1)

test.each(behindProxies.map((all) => [all('case')[0], all] as const))('%s', (_, all) => {
  const names = all('span').map((line) => attributesOf(line)['name'] ?? '')
  expect([names[0]!, names[Number(all('endpoint')[0]) - 1]!].map(isRouteless)).toEqual([true, false])
})

test('a path or a method makes a route, and a long poll is known by its method', () => {
  expect(['GET /', 'GET /files/*', 'GETEX', 'HTTP GET /cart', ''].filter(isRouteless)).toEqual([])
  expect(['v1.Subscriber/Pull', 'GET /poll'].map(isLongPoll)).toEqual([true, false])
})
