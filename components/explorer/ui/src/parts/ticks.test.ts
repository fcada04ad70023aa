import { expect, test } from 'vitest'
import { duration, utc } from '../format'
import { linearTicks, logTicks, timeTicks } from './ticks'

test('times are round, and fewer on a narrow axis', () => {
  utc.value = true
  const texts = (seconds: number, width: number) =>
    timeTicks({ start: 77, end: 77 + seconds }, width).map(({ text }) => text)
  expect(texts(3600, 1000)).toEqual(['00:10', '00:20', '00:30', '00:40', '00:50', '01:00'])
  expect(texts(3600, 300)).toEqual(['00:15', '00:30', '00:45'])
  expect(texts(3600, 210)).toEqual(['00:15', '00:30', '00:45'])
  expect(texts(60, 300)).toEqual(['00:01:40', '00:02:00'])
  expect(texts(7 * 86400, 420)).toEqual(['01-03 00:00', '01-05 00:00', '01-07 00:00'])
  expect([texts(0, 300), texts(60, 0)]).toEqual([[], []])
})

test('durations are round on both kinds of axis', () => {
  const texts = (ticks: number[]) => ticks.map(duration).join(', ')
  expect(texts(linearTicks(0, 1.83e9, 5))).toBe('0, 500 ms, 1 s, 1.5 s')
  expect(texts(linearTicks(70e9, 400e9, 4))).toBe('2 min, 4 min, 6 min')
  expect(texts(logTicks(2 ** 23, 2 ** 31, 120))).toBe('10 ms, 30 ms, 100 ms, 300 ms, 1 s')
  expect(texts(logTicks(2 ** 22, 2 ** 23, 15))).toBe('5 ms')
  expect(texts(logTicks(1e9, 1e12, 90))).toBe('1 s, 10 s, 1 min, 10 min')
})
