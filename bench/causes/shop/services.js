// The Node.js services of the shop: node services.js storefront|inventory|notifier. A file `fault-NAME` turns a fault on.
const { existsSync } = require('node:fs')
const { setTimeout: sleep } = require('node:timers/promises')
const express = require('express')
const Redis = require('ioredis')
const { Kafka, logLevel } = require('kafkajs')
const { Pool } = require('pg')

/** @type {Record<string, number>} */
const ports = JSON.parse(process.env['PORTS'] ?? '{}')
const kafka = new Kafka({ brokers: [`127.0.0.1:${ports['kafka']}`], logLevel: logLevel.ERROR })

/** @param {string} name @returns {boolean} */
const hasFault = (name) => existsSync(`fault-${name}`)

/** @param {string} method @param {string} peer @param {string} path @returns {Promise<void>} */
async function call(method, peer, path) {
  const response = await fetch(`http://localhost:${ports[peer]}${path}`, { method })
  await response.text()
  if (!response.ok) throw new Error(`upstream answered ${response.status}`)
}

/** Tries four times, with exponential backoff. @returns {Promise<void>} */
async function buyLabel() {
  for (let attempt = 0; ; attempt++) {
    try {
      return await call('POST', 'carrier', '/v2/labels')
    } catch (error) {
      if (attempt === 3) throw error
      await sleep(100 << attempt)
    }
  }
}

/** @returns {Promise<void>} */
async function storefront() {
  const [app, redis, producer] = [express(), new Redis(ports['redis-proxy']), kafka.producer()]
  await producer.connect()
  app.get('/products/:id', async (request, response) => {
    await Promise.all([
      call('GET', 'inventory-proxy', `/stock/${request.params.id}`),
      call('GET', Math.random() < 0.5 ? 'pricing-1' : 'pricing-2', '/price'),
    ])
    if (hasFault('event-loop')) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 180)
    response.end()
  })
  app.get('/cart', async (_request, response) => response.json(await redis.lrange('cart', 0, 9)))
  app.post('/orders', express.json(), async (_request, response) => {
    await call('POST', 'inventory-proxy', '/reserve/1')
    await buyLabel()
    await producer.send({ topic: 'orders', messages: [{ value: 'order' }] })
    response.end()
  })
  app.listen(ports['storefront'], '127.0.0.1')
}

/** @returns {Promise<void>} */
async function inventory() {
  const settings = { user: 'shop', database: 'postgres', max: 3, connectionTimeoutMillis: 2000 }
  const primary = new Pool({ ...settings, host: 'localhost', port: ports['postgres'] })
  const standby = new Pool({ ...settings, host: 'localhost', port: ports['standby'] })
  /** @param {string} statement @returns {Promise<unknown>} */
  const query = async (statement) => (await (hasFault('failover') ? standby : primary).query(statement)).rows
  await query('CREATE TABLE stock AS SELECT id, 1000000 AS count FROM generate_series(1, 500) AS id')
  const app = express()
  app.get('/stock/:id', async (_request, response) => response.json(await query('SELECT sum(count) FROM stock')))
  app.post('/reserve/:id', async (_request, response) =>
    response.json(await query('UPDATE stock SET count = count - 1 WHERE id = 1')),
  )
  app.get('/export', async (_request, response) => response.json(await query('SELECT pg_sleep(2.6)')))
  app.listen(ports['inventory'], '127.0.0.1')
}

/** @returns {Promise<void>} */
async function notifier() {
  const [consumer, redis, topics] = [kafka.consumer({ groupId: 'notifier' }), new Redis(ports['redis-proxy']), [{ topic: 'orders' }]]
  const admin = kafka.admin()
  await admin.createTopics({ topics, waitForLeaders: false })
  await admin.disconnect()
  await sleep(3000)
  await consumer.subscribe({ topic: 'orders' })
  await consumer.run({
    eachMessage: async () => {
      await sleep(hasFault('slow-consumer') ? 1500 : 15)
      await redis.incr('mails')
    },
  })
  setInterval(() => (hasFault('stopped-consumer') ? consumer.pause(topics) : consumer.resume(topics)), 500)
  express().listen(ports['notifier'], '127.0.0.1')
}

void { storefront, inventory, notifier }[process.argv[2]]()
