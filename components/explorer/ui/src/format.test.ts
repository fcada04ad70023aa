import { expect, test } from 'vitest'
import { bytes, clock, duration, number, timestamp, utc } from './format'

test('durations have three digits that matter', () => {
  const cases: [number, string][] = [
    [0, '0'],
    [7, '7 ns'],
    [12_000, '12 µs'],
    [1_234_567, '1.23 ms'],
    [45_678_000, '45.7 ms'],
    [999_900_000, '1 s'],
    [2_147_483_648, '2.15 s'],
    [59.97e9, '1 min'],
    [83e9, '1 min 23 s'],
    [7384e9, '2 h 3 min'],
    [86_399e9, '24 h'],
  ]
  for (const [nanos, text] of cases) expect(duration(nanos)).toBe(text)
})

test('numbers and sizes are short', () => {
  expect([0, 0.0123, 1.26, 12.34, 123.4, 1234567].map(number)).toEqual([
    '0',
    '0.012',
    '1.3',
    '12.3',
    '123',
    '1,234,567',
  ])
  expect([0, 1023, 1536, 5 * 2 ** 30].map(bytes)).toEqual(['0 B', '1,023 B', '1.5 KiB', '5 GiB'])
})

test('times are in the chosen zone', () => {
  utc.value = true
  expect(timestamp(1_797_900_000_123)).toBe('2026-12-22 00:40:00.123 UTC')
  expect(clock(0)).toBe('01-01 00:00:00')
})
