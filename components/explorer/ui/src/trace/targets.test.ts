import { expect, test } from 'vitest'
import { readJson } from './json'
import { targetsOf } from './targets'

test.each<[name: string, kind: number, attributes: Record<string, string>, target: string | undefined]>([
  ['GET', 3, { 'url.full': 'https://ada:secret@stock:5000/items/7?token=x' }, 'stock:5000/items/7'],
  ['HTTP GET', 3, { 'net.peer.name': 'stock', 'http.target': '/items?id=7' }, 'stock/items'],
  ['GET /items/{id}', 3, { 'http.url': 'http://stock/items/7' }, 'stock'],
  ['SELECT', 3, { 'db.name': 'shop.db' }, 'shop.db'],
  ['GET', 3, { 'db.system': 'redis', 'net.peer.name': '127.0.0.1' }, 'redis 127.0.0.1'],
  ['GET', 3, { 'db.system.name': 'redis', 'server.address': 'redis-0' }, 'redis-0'],
  ['SELECT shop', 3, { 'db.system': 'mysql', 'db.name': 'shop' }, 'mysql'],
  ['sql.conn.query', 3, { 'db.system': 'mysql', 'db.statement': '\n SELECT a\n FROM b' }, 'SELECT a FROM b'],
  ['select b', 3, { 'db.system': 'mysql', 'db.statement': 'SELECT a FROM b' }, 'mysql'],
  ['ask', 3, { 'server.service.name': 'bank', 'server.address': '10.0.0.1' }, 'bank'],
  ['send', 4, { 'messaging.destination.name': 'orders', 'server.address': 'kafka' }, 'orders'],
  ['POST pay.example/charge', 3, { 'server.address': 'pay.example' }, undefined],
  ['GET', 2, { 'server.address': 'stock' }, undefined],
])('%s of kind %i with %j', (name, kind, values, target) => {
  const attributes = Object.entries(values).map(([key, stringValue]) => ({ key, value: { stringValue } }))
  const { spans } = readJson({ resourceSpans: [{ scopeSpans: [{ spans: [{ name, kind, attributes }] }] }] })
  expect(targetsOf(spans).get(0)).toBe(target)
})
