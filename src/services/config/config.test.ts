import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../../core/base/errors/error.ts'
import { contract } from '../../calls/model/contract.ts'
import { external, system } from '../model/system.ts'
import { service } from '../model/service.ts'
import { sql } from '../../core/model/executor.ts'
import { readConfig, toEnvName } from './config.ts'

const orders = service(contract('orders', {}), sql({ migrations: new URL('file:///nowhere/') }), {
  handlers: {},
})
const shop = system('shop', {
  services: [orders],
  external: [external(contract('cardProvider', {}))],
})

test('an empty environment gives a valid configuration with embedded databases', () => {
  const config = readConfig({ DATABASE_URL: '' }, shop)
  assert.equal(config.port, 4_000)
  assert.equal(config.directory, '.holdfast')
  assert.equal(config.databaseUrl, undefined)
})

test('all invalid variables are reported in one error', () => {
  const environment = {
    PORT: '99999',
    HOLDFAST_DB_POOL_SIZE: 'many',
    HOLDFAST_URL_CARD_PROVIDER: 'example.org/x',
  }
  assert.throws(
    () => readConfig(environment, shop),
    (error) =>
      isHoldfastError(error, 'HF_CONFIG_INVALID') &&
      Object.keys(environment).every((name) => error.detail.includes(name)),
  )
})

test('config-errors-omit-passwords: an invalid DATABASE_URL is rejected without showing its password', () => {
  assert.throws(
    () => readConfig({ DATABASE_URL: 'mysql://me:hunter2@db/shop' }, shop),
    (error) => isHoldfastError(error, 'HF_CONFIG_INVALID') && !error.message.includes('hunter2'),
  )
})

const read = (text: string) =>
  readConfig({ HOLDFAST_CREDENTIALS_CARD_PROVIDER: text }, shop).credentials

test('the credentials of an external service are one header and never appear in errors', () => {
  assert.deepEqual(read('Authorization: Bearer hunter2').get('cardProvider'), {
    authorization: 'Bearer hunter2',
  })
  for (const invalid of ['hunter2', 'x-key: hunter2\r\nx: y', 'idempotency-key: hunter2'])
    assert.throws(
      () => read(invalid),
      (error) =>
        isHoldfastError(error, 'HF_CONFIG_INVALID') &&
        error.detail.includes('HOLDFAST_CREDENTIALS_CARD_PROVIDER') &&
        !error.message.includes('hunter2'),
    )
})

test('a variable name contains the service name in upper snake case', () => {
  assert.equal(toEnvName('cardProvider'), 'CARD_PROVIDER')
  const config = readConfig({ HOLDFAST_URL_CARD_PROVIDER: 'https://cards.example' }, shop)
  assert.deepEqual(config.endpoints.get('cardProvider'), {
    kind: 'origins',
    origins: ['https://cards.example'],
  })
})

test('the internal host can be a name, an IPv4 address or an IPv6 address', () => {
  for (const host of ['fd00::5', '::', 'payments.internal', '10.0.0.7'])
    assert.equal(readConfig({ HOLDFAST_INTERNAL_HOST: host }, shop).internalHost, host)
})

for (const name of ['payments:8080', 'http://payments', 'payments/a', 'a b', 'fd00::5::1'])
  test(`'${name}' is rejected as the internal host`, () => {
    assert.throws(
      () => readConfig({ HOLDFAST_INTERNAL_HOST: name }, shop),
      (error) => isHoldfastError(error, 'HF_CONFIG_INVALID') && /INTERNAL_HOST/.test(error.detail),
    )
  })

for (const name of ['HOLDFAST_NATS_URL', 'HOLDFAST_NATS_URL_ORDERS'])
  test(`${name} from version 0.3 is refused, so that no events are stranded in NATS`, () => {
    assert.throws(() => readConfig({ [name]: 'nats://me:hunter2@n0' }, shop), {
      code: 'HF_CONFIG_INVALID',
      detail: new RegExp(`^${name} is unknown(?!.*hunter2)`),
    })
  })

test('HOLDFAST_REDIS_URL selects Redis, and an invalid one is rejected without its password', () => {
  const HOLDFAST_REDIS_URL = 'redis://me:hunter2@r0'

  assert.equal(readConfig({ HOLDFAST_REDIS_URL }, shop).redisUrl, HOLDFAST_REDIS_URL)
  assert.throws(
    () => readConfig({ HOLDFAST_REDIS_URL: 'http://me:hunter2@r0' }, shop),
    (error) => isHoldfastError(error, 'HF_CONFIG_INVALID') && !error.message.includes('hunter2'),
  )
})

test('the internal ports bind to the loopback address unless HOLDFAST_INTERNAL_HOST is set', () => {
  const exposed = readConfig({ HOST: '0.0.0.0' }, shop)
  const split = readConfig({ HOST: '0.0.0.0', HOLDFAST_INTERNAL_HOST: '10.0.0.7' }, shop)

  assert.equal(exposed.internalHost, '127.0.0.1')
  assert.equal(split.internalHost, '10.0.0.7')
})

for (const [name, environment] of Object.entries({
  HOLDFAST_TRUSTED_PROXIES: { HOLDFAST_TRUSTED_PROXIES: '10.0.0.0/8, true' },
  HOLDFAST_PUBLIC_TIMEOUT_MS: { HOLDFAST_PUBLIC_TIMEOUT_MS: '60001' },
}))
  test(`an invalid ${name} is reported by name`, () => {
    assert.throws(
      () => readConfig(environment, shop),
      (error) => isHoldfastError(error, 'HF_CONFIG_INVALID') && error.detail.includes(name),
    )
  })

const named = (...names: string[]) =>
  system('shop', {
    services: names.map((name) => service(contract(name, {}), orders.db, { handlers: {} })),
  })

const portsOf = (environment: Record<string, string>, ...names: string[]) =>
  Object.fromEntries(readConfig(environment, named(...names)).servicePorts)

test('internal ports do not depend on the order of services', () => {
  assert.deepEqual(portsOf({}, 'orders', 'cartItems'), { cartItems: 4_001, orders: 4_002 })
  assert.deepEqual(portsOf({}, 'cartItems', 'orders'), { cartItems: 4_001, orders: 4_002 })
  assert.deepEqual(portsOf({ HOLDFAST_SERVICES: 'orders' }, 'cartItems', 'orders'), {
    orders: 4_001,
  })
  assert.deepEqual(
    portsOf({ PORT: '0', HOLDFAST_INTERNAL_PORT_CART_ITEMS: '7001' }, 'orders', 'cartItems'),
    { cartItems: 7_001, orders: 0 },
  )
})

test('an internal port that is taken twice or names no service is rejected', () => {
  assert.throws(
    () => portsOf({ HOLDFAST_INTERNAL_PORT_ORDERS: '4001' }, 'orders', 'ledger'),
    /'ledger' and 'orders' both have the internal port 4001/,
  )
  assert.throws(
    () => portsOf({ HOLDFAST_INTERNAL_PORT_ORDER: '7001' }, 'orders'),
    /HOLDFAST_INTERNAL_PORT_ORDER names no service/,
  )
})

const delayOf = (environment: Record<string, string>) =>
  readConfig(environment, shop).shutdownDelayMs

test('only production has a shutdown delay by default', () => {
  assert.equal(delayOf({}), 0)
  for (const deployed of [{ NODE_ENV: 'production' }, { NODE_ENV: 'staging' }, { HOST: '0.0.0.0' }])
    assert.equal(delayOf(deployed), 3_000)
  assert.equal(delayOf({ NODE_ENV: 'production', HOLDFAST_SHUTDOWN_DELAY_MS: '0' }), 0)
  assert.equal(delayOf({ HOLDFAST_SHUTDOWN_DELAY_MS: '5s' }), 5_000)
  assert.throws(() => delayOf({ HOLDFAST_SHUTDOWN_DELAY_MS: '1M' }), /DELAY_MS is '1M'.*months/)
  assert.throws(() => delayOf({ HOLDFAST_SHUTDOWN_DELAY_MS: '1h' }), /from 0 to 300000/)
})

test('credentials in an external address are rejected instead of dropped', () => {
  const environment = { HOLDFAST_URL_CARD_PROVIDER: 'https://id:hunter2@cards.example' }

  assert.throws(
    () => readConfig(environment, shop),
    /^(?!.*hunter2).*without a query or credentials/s,
  )
})

test('the OAuth variables of version 0.3 are refused, so that no request lacks its credentials', () => {
  const environment = { HOLDFAST_OAUTH_URL_CARD_PROVIDER: 'https://cards.example/token' }

  assert.throws(() => readConfig(environment, shop), {
    code: 'HF_CONFIG_INVALID',
    detail: /^HOLDFAST_OAUTH_URL_CARD_PROVIDER is unknown/,
  })
})

test('an external address may have a path', () => {
  const config = readConfig({ HOLDFAST_URL_CARD_PROVIDER: 'https://cards.example/v2/' }, shop)

  const origins = ['https://cards.example/v2']
  assert.deepEqual(config.endpoints.get('cardProvider'), { kind: 'origins', origins })
})
