import { expect, test } from 'vitest'
import { byStatement, type Requests } from './endpoints'

const requests = (root: string, name: string, count: number, calls: Record<string, number>): Requests => ({
  root,
  name,
  count,
  calls: new Map(Object.entries(calls)),
})

test('the routes behind a proxy have their own calls per request, and its root keeps the rest', () => {
  const roots = [
    requests('get', 'proxy GET', 1000, { orders: 2601, users: 50 }),
    requests('direct', 'web GET /orders', 10, { orders: 260 }),
  ]
  const routes = [requests('get', 'web GET /orders', 100, { orders: 2600 })]
  expect(Object.fromEntries(byStatement(roots, routes))).toEqual({
    orders: [{ name: 'web GET /orders', calls: 2860, requests: 110 }],
    users: [{ name: 'proxy GET', calls: 50, requests: 900 }],
  })
})
