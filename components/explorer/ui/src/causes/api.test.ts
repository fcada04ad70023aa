import { expect, test } from 'vitest'
import { eachFindingOnce, partiesOf, type Cause, type Finding } from './api'

const cause = (service: string, ...queries: string[]): Cause => ({
  service,
  score: 1,
  findings: queries.map((query) => ({ type: 'self_time', query }) as Finding),
})

test('a finding is listed once, with both of its parties', () => {
  const listed = eachFindingOnce([
    cause('bank', 'a'),
    cause('pay', 'a'),
    cause('web', 'a', 'b'),
    cause('', 'b'),
  ])
  expect(listed.map((one) => [partiesOf(one), one.findings.map(({ query }) => query)])).toEqual([
    ['bank, with pay', ['a']],
    ['web, with unnamed', ['b']],
  ])
})
