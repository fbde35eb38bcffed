import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../errors/index.ts'
import { contract, foreign, service, sql, system } from '../model/index.ts'
import { readConfig, shout } from './config.ts'

const orders = service(contract('orders', {}), sql({ migrations: new URL('file:///nowhere/') }), {
  handle: {},
})
const shop = system('shop', {
  services: [orders],
  foreign: [foreign(contract('cardProvider', {}))],
})

test('an empty environment is a working configuration on embedded databases', () => {
  const config = readConfig({ DATABASE_URL: '' }, shop)
  assert.equal(config.port, 4_000)
  assert.equal(config.directory, '.holdfast')
  assert.equal(config.databaseUrl, undefined)
})

test('every variable that cannot be used is named at once', () => {
  const environment = {
    PORT: '99999',
    HOLDFAST_SESSIONS: 'many',
    HOLDFAST_URL_CARD_PROVIDER: 'example.org/x',
  }
  assert.throws(
    () => readConfig(environment, shop),
    (error) =>
      isHoldfastError(error, 'HF_CONFIG_INVALID') &&
      Object.keys(environment).every((name) => error.detail.includes(name)),
  )
})

test('F1: a wrong DATABASE_URL is refused without showing its password', () => {
  assert.throws(
    () => readConfig({ DATABASE_URL: 'mysql://me:geheim@db/shop' }, shop),
    (error) => isHoldfastError(error, 'HF_CONFIG_INVALID') && !error.message.includes('geheim'),
  )
})

const read = (text: string) =>
  readConfig({ HOLDFAST_CREDENTIALS_CARD_PROVIDER: text }, shop).credentials

test('the credentials of a foreign service are one header, and are never shown', () => {
  assert.deepEqual(read('Authorization: Bearer geheim').get('cardProvider'), {
    authorization: 'Bearer geheim',
  })
  for (const wrong of ['geheim', 'x-key: geheim\r\nx: y', 'idempotency-key: geheim'])
    assert.throws(
      () => read(wrong),
      (error) =>
        isHoldfastError(error, 'HF_CONFIG_INVALID') &&
        error.detail.includes('HOLDFAST_CREDENTIALS_CARD_PROVIDER') &&
        !error.message.includes('geheim'),
    )
})

test('a variable spells the name of a service in capitals', () => {
  assert.equal(shout('cardProvider'), 'CARD_PROVIDER')
  const config = readConfig({ HOLDFAST_URL_CARD_PROVIDER: 'https://cards.example' }, shop)
  assert.deepEqual(config.places.get('cardProvider'), {
    kind: 'origins',
    origins: ['https://cards.example'],
  })
})

test('the name under which others reach this process stands in its origin as it was given', () => {
  const asked = ['fd00::5', '[fd00::5]', 'payments.internal', '10.0.0.7']

  const origins = asked.map((HOLDFAST_ADVERTISE) => {
    const url = new URL('http://[::]:4001')
    url.hostname = readConfig({ HOST: '::', HOLDFAST_ADVERTISE }, shop).advertise
    return url.origin
  })

  assert.deepEqual(origins, [
    'http://[fd00::5]:4001',
    'http://[fd00::5]:4001',
    'http://payments.internal:4001',
    'http://10.0.0.7:4001',
  ])
})

for (const name of ['payments:8080', 'http://payments', 'payments/a', 'a b', 'fd00::5::1'])
  test(`'${name}' is no name under which others could reach this process`, () => {
    assert.throws(
      () => readConfig({ HOLDFAST_ADVERTISE: name }, shop),
      (error) => isHoldfastError(error, 'HF_CONFIG_INVALID') && /ADVERTISE/.test(error.detail),
    )
  })

test('NATS is found by its URL, and three servers keep three copies', () => {
  assert.equal(readConfig({}, shop).nats, undefined)
  assert.deepEqual(natsIn({ HOLDFAST_NATS_URL: 'nats://n0' }), {
    servers: ['nats://n0'],
    replicas: 1,
  })
  assert.deepEqual(natsIn({ HOLDFAST_NATS_URL: 'nats://n0, nats://n1,tls://n2' }), {
    servers: ['nats://n0', 'nats://n1', 'tls://n2'],
    replicas: 3,
  })
})

test('F1: a wrong HOLDFAST_NATS_URL is refused without showing its password', () => {
  const environment = {
    HOLDFAST_NATS_URL: 'http://me:geheim@n0',
    HOLDFAST_NATS_REPLICAS: '2',
  }

  assert.throws(
    () => readConfig(environment, shop),
    (error) =>
      isHoldfastError(error, 'HF_CONFIG_INVALID') &&
      Object.keys(environment).every((name) => error.detail.includes(name)) &&
      !error.message.includes('geheim'),
  )
})

test('Redis is found by its URL, and a system has one broker', () => {
  const HOLDFAST_REDIS_URL = 'redis://me:geheim@r0'

  assert.equal(readConfig({ HOLDFAST_REDIS_URL }, shop).redisUrl, HOLDFAST_REDIS_URL)
  for (const wrong of [
    { HOLDFAST_REDIS_URL: 'http://me:geheim@r0' },
    { HOLDFAST_REDIS_URL, HOLDFAST_NATS_URL: 'nats://n0' },
  ]) {
    assert.throws(
      () => readConfig(wrong, shop),
      (error) => isHoldfastError(error, 'HF_CONFIG_INVALID') && !error.message.includes('geheim'),
    )
  }
})

function natsIn(environment: Readonly<Record<string, string>>): unknown {
  return readConfig(environment, shop).nats
}

test('the internal ports stay on the loopback address unless they are given their own', () => {
  const exposed = readConfig({ HOST: '0.0.0.0' }, shop)
  const split = readConfig({ HOST: '0.0.0.0', HOLDFAST_INTERNAL_HOST: '10.0.0.7' }, shop)

  assert.deepEqual([exposed.internalHost, exposed.advertise], ['127.0.0.1', '127.0.0.1'])
  assert.deepEqual([split.internalHost, split.advertise], ['10.0.0.7', '10.0.0.7'])
})

for (const [name, environment] of Object.entries({
  HOLDFAST_TRUSTED_PROXIES: { HOLDFAST_TRUSTED_PROXIES: '10.0.0.0/8, true' },
  HOLDFAST_PUBLIC_TIMEOUT_MS: { HOLDFAST_PUBLIC_TIMEOUT_MS: '60001' },
  HOLDFAST_INTERNAL_HOST: { HOLDFAST_REGISTRY_URL: 'postgres://db/r', HOLDFAST_ADVERTISE: 'a' },
}))
  test(`a wrong or missing ${name} is reported by name`, () => {
    assert.throws(
      () => readConfig(environment, shop),
      (error) => isHoldfastError(error, 'HF_CONFIG_INVALID') && error.detail.includes(name),
    )
  })
