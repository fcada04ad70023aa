import { expect, test } from 'vitest'
import type { Value } from '../api/metrics'
import { oddReplicas } from './replicas'

const counts = (instances: Record<string, number>): Value[] =>
  Object.entries(instances).map(([instance, value]) => {
    const labels = {
      'resource.service.name': instance.slice(0, -2),
      'resource.service.instance.id': instance,
    }
    return { labels, literals: labels, value }
  })

test('an instance stands out against the others of its service, unless it is the only one or has few requests', () => {
  const some = counts({ 'catalog-b': 100, 'orders-a': 900, 'mail-a': 3 })
  const all = counts({ 'catalog-a': 1000, 'catalog-b': 1100, 'orders-a': 1000, 'mail-a': 50, 'mail-b': 50 })
  expect(oddReplicas(some, all)).toMatchObject([{ value: 'catalog-b', selected: 1, others: 0.5 }])
})
