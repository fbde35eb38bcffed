/**
 * Tests the declarations, configuration and formats of Kafka topics, without a server.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { event, subscribe } from 'holdfast'
import { contract, serve, service, sql, system, topic } from 'holdfast/services'
import { z } from 'zod'
import { buildGraph } from '../../../packages/dev/src/map/graph.ts'
import { toPublishedRecord } from '../../../src/extensions/kafka/client/records.ts'
import { readEnvelope } from '../../../src/core/events/envelope/envelope.ts'
import {
  decodeTopicEnvelope,
  writeTopicEnvelope,
} from '../../../src/extensions/brokers/topic-envelope.ts'
import { parseKafkaUrl } from '../../../src/extensions/kafka/declarations/settings.ts'
import { readConfig } from '../../../src/services/config/config.ts'
import { declareShop } from '../../support/kafka-shop/system.ts'

const { shop, orders, billing } = declareShop('shop')
const payload = z.unknown()
const messageId = 'position'
const time = '2027-01-01T00:00:00Z'

test('options that cannot apply are rejected', () => {
  const db = sql({ migrations: new URL('file:///unused/') })
  const own = service(contract('own', { read: topic('a', { payload, messageId }) }), db, {
    handlers: {},
  })

  assert.throws(() => topic('a b', { payload, messageId }), /not a valid topic name/)
  assert.throws(() => event({ payload, publishTo: '__consumer_offsets' }), /not a valid topic name/)
  assert.throws(
    () => subscribe(orders.placed, () => {}, { startFrom: 'latest' }),
    /only to a topic/,
  )
  assert.throws(
    () => subscribe(billing.invoiced, () => {}, { transport: 'http' }),
    /Remove `transport`/,
  )
  assert.throws(() => system('own', { services: [own] }), /only an external service/)
})

test("a topic needs a message ID, and 'ce_id' refuses a message without that header", async () => {
  const { read } = contract('other', { read: topic('a', { payload, messageId: 'ce_id' }) })
  const decode = async (headers: Map<string, Buffer>): Promise<unknown> => {
    const message = { key: null, value: null, headers }
    const { body } = writeTopicEnvelope(read, message, { target: 'own', position: '0', time })
    return decodeTopicEnvelope(readEnvelope(body), read)
  }

  // @ts-expect-error The option is required.
  assert.throws(() => topic('a', { payload }), /needs a `messageId`/)
  await assert.rejects(decode(new Map()), { code: 'HF_MESSAGE_INVALID' })
  await decode(new Map([['ce_id', Buffer.from('1')]]))
})

test('a service with topics does not start without Kafka', async () => {
  await assert.rejects(
    serve(shop, { environment: { NODE_ENV: 'staging', PORT: '0' } }),
    /shop.out, but its broker is not Kafka/,
  )
})

test('a URL selects TLS and SCRAM, and an invalid one is rejected without its password', () => {
  assert.deepEqual(parseKafkaUrl('kafkas://ada:p%2C@a:1, kafkas://[::1]'), {
    brokers: [
      { host: 'a', port: 1 },
      { host: '::1', port: 9_092 },
    ],
    usesTls: true,
    sasl: { mechanism: 'SCRAM-SHA-512', username: 'ada', password: 'p,' },
  })
  for (const url of [
    'a:9092',
    'kafkas://a,kafka://b',
    'kafka://a,kafka://u:hunter2@b',
    'kafka://u:hunter2@a?mechanism=PLAIN',
    'kafka://u:hunter2@a?tls=1',
    'kafka://u:hunter2%@a',
  ])
    assert.throws(
      () => readConfig({ HOLDFAST_KAFKA_URL: url }, shop),
      /^(?!.*hunter2).*HOLDFAST_KAFKA_URL/s,
      url,
    )
  assert.throws(
    () => readConfig({ HOLDFAST_KAFKA_URL: 'kafka://a', HOLDFAST_REDIS_URL: 'redis://a' }, shop),
    /only one broker/,
  )
})

test('any-message-yields-an-envelope: any bytes yield an envelope that PostgreSQL can store, and reach the decoder unchanged', async () => {
  const { raw } = contract('other', {
    raw: topic('raw', { payload, messageId, decode: (message) => () => message }),
  })
  const text = fc.oneof(
    fc.string({ unit: 'binary-ascii' }),
    fc.constantFrom('', '\0', '\uFEFFa', 'k'.repeat(2_000)),
  )
  const bytes = fc.option(
    fc.oneof(
      text.map((each) => Buffer.from(each)),
      fc.uint8Array().map((each) => Buffer.from(each)),
    ),
  )
  const name = fc.oneof(
    text,
    fc.constantFrom('__proto__', 'traceparent', 'ce_id', 'ce_holdfastprincipal'),
  )
  await fc.assert(
    fc.property(bytes, bytes, fc.array(fc.tuple(name, bytes)), async (key, value, headers) => {
      const message = { key, value, headers: new Map(headers) }
      const { body } = writeTopicEnvelope(raw, message, { target: 'own', position: '0', time })
      const decoded = await decodeTopicEnvelope(readEnvelope(body), raw)

      assert.ok(!Buffer.from(body).includes(String.raw`\u0000`))
      assert.equal(decoded.envelope.principal, undefined)
      assert.ok(typeof decoded.event === 'function')
      assert.deepEqual(decoded.event(), message)
    }),
    { seed: 1 },
  )
})

test('a published event has its trace but not its principal, and a consumer continues the trace', () => {
  const traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01'
  const record = toPublishedRecord('orders', {
    id: 'e1',
    edge: '',
    event: 'orders.shipped',
    key: '',
    payload: 1,
    time,
    traceparent,
    principal: 'private',
    attempt: 1,
  })
  const headers = new Map(
    Object.entries(record.headers).map(([name, value]) => [name, Buffer.from(value)]),
  )
  const { body } = writeTopicEnvelope(
    billing.invoiced,
    { key: null, value: null, headers },
    { target: 'ledger', position: '0', time },
  )

  assert.doesNotMatch(JSON.stringify(record), /private/)
  assert.equal(readEnvelope(body).traceparent, traceparent)
})

test('the map has the consumed and the published topic', () => {
  assert.deepEqual(
    buildGraph(shop).events.map((each) => [each.name, each.topic?.name]),
    [
      ['orders>topic_shop_out.shipped', 'shop.out'],
      ['orders>ledger.placed', undefined],
      ['billing>ledger.invoiced', 'shop.in'],
    ],
  )
})

test('equal keys of two topics do not block each other, and a message without a key has no order', () => {
  const { a, b } = contract('other', {
    a: topic('a', { payload, messageId }),
    b: topic('b', { payload, messageId }),
  })
  const keyOf = (declared: typeof a | typeof b, key: Buffer | null): string =>
    writeTopicEnvelope(
      declared,
      { key, value: null, headers: new Map() },
      { target: 'own', position: '0', time },
    ).key

  assert.notEqual(keyOf(a, Buffer.from('k')), keyOf(b, Buffer.from('k')))
  assert.equal(keyOf(a, null), '')
})
