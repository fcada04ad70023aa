import { expect, test } from 'vitest'
import type { Change } from './api'
import { inOrder, leftOut, marksOf, without } from './timeline'

const change = (changedAt: number, more: Partial<Change> = {}): Change => ({
  changedAt,
  signal: 'latency',
  service: 'api',
  operation: 'GET /',
  baseline: 1,
  observed: 2,
  ...more,
})

test('changes that last come first, and marks that are close share a label', () => {
  const shown = change(40, {
    earlier: [{ start: 10, end: 20 }],
    deploy: { service: 'api', version: '2', firstSeenAt: 39 },
  })
  const all = inOrder([change(90, { minor: true }), change(60, { endedAt: 70 }), shown])
  expect(marksOf(all, shown, { start: 0, end: 100 }).map(({ at, label }) => `${at} ${label}`)).toEqual([
    '10 1',
    '39 deploy, 1',
    '40 ',
    '60 2',
    '90 3',
  ])
})

test('a side is drawn without the times that were left out', () => {
  const gaps = [
    { start: 0, end: 12 },
    { start: 15, end: 16 },
    { start: 30, end: 40 },
  ]
  expect(without({ start: 10, end: 20 }, gaps)).toEqual([
    { start: 12, end: 15 },
    { start: 16, end: 20 },
  ])
})

test('time that is left out is noise, unless a listed change has it', () => {
  const excluded = [10, 30, 50, 70].map((start) => ({ start, end: start + 5 }))
  const shown = change(60, { earlier: [{ start: 11, end: 14 }] })
  expect(leftOut(excluded, [shown, change(31, { endedAt: 34 })])).toEqual({
    changes: excluded.slice(0, 2),
    noise: 10,
  })
  expect(leftOut(excluded, [change(80)])).toEqual({ changes: [], noise: 20 })
})
