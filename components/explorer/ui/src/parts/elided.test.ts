import { expect, test } from 'vitest'
import { splitPackage } from './elided'

test.each([
  ['shop.api.v1.CartService/GetCart', 'shop.api.v1.'],
  ['/etcdserverpb.KV/Put', '/etcdserverpb.'],
  ['CartService/GetCart', ''],
  ['pay.example.com/charge', ''],
  ['sql.conn.query', ''],
])('the package of %s is %j', (name, expected) => {
  expect(splitPackage(name)).toEqual([expected, name.slice(expected.length)])
})
