/** A variable that begins with `HOLDFAST_` is read by some part of Holdfast, or else refused. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { connect, startWorker } from 'holdfast'
import { contract, serve, service, sql, system } from 'holdfast/services'
import { assertKnownVariables } from '../../../src/core/runtime/known-variables.ts'
import { runCli } from '../../support/command-line.ts'
import { wire } from '../../support/copied/jobs.ts'

test('a client, a worker, a service and a command refuse a misspelled variable', async () => {
  const environment = { HOLDFAST_DB_POOLSIZE: '5' }
  const message = /HOLDFAST_DB_POOLSIZE is unknown.*HOLDFAST_DB_POOL_SIZE/
  const shop = system('shop', {
    services: [service(contract('orders', {}), sql(), { handlers: {} })],
  })

  assert.throws(() => connect({ environment }), message)
  await assert.rejects(startWorker({ jobs: [wire], environment }), message)
  await assert.rejects(serve(shop, { environment }), message)
  assert.match((await runCli(['migrate', 'test/support/copied'], environment)).errors, message)
})

test('the error names the nearest variable, and never the value', () => {
  const nearest = {
    HOLDFAST_DATABASE_URL: 'DATABASE_URL',
    HOLDFAST_PORT: 'PORT',
    HOLDFAST_JWT_SECRETS: 'HOLDFAST_JWT_SECRET',
    HOLDFAST_SHARD_ORDERS: 'HOLDFAST_SHARDS_<NAME>',
  }
  for (const [name, wanted] of Object.entries(nearest))
    assert.throws(() => assertKnownVariables({ [name]: 'secret' }), {
      detail: `${name} is unknown (the nearest name is ${wanted})`,
    })
})

test('a misspelled variable of the database is refused, unless other tools have such names', () => {
  assert.throws(() => assertKnownVariables({ DATABASE_LISTEN_ULR: 'a' }), /DATABASE_LISTEN_URL/)
  assert.throws(() => assertKnownVariables({ DATABASE_PASSWORDFILE: 'a' }), /_PASSWORD_FILE/)
  for (const name of ['URI', 'REPLICA_URLS', 'PASSWORD', 'LISTEN_URL', 'LISTEN_URL_A'])
    assertKnownVariables({ [`DATABASE_${name}`]: 'a' })
})

test('the variables that Kubernetes and Docker generate are accepted', () => {
  assertKnownVariables({
    HOLDFAST_SERVICE_HOST: '10.0.0.1',
    HOLDFAST_PORT: 'tcp://10.0.0.1:80',
    HOLDFAST_CONSOLE_SERVICE_PORT_HTTP: '80',
    HOLDFAST_CONSOLE_PORT: 'tcp://10.0.0.2:80',
    HOLDFAST_CONSOLE_PORT_80_TCP_ADDR: '10.0.0.2',
    HOLDFAST_CONSOLE_NAME: '/shop/holdfast-console',
    HOLDFAST_CONSOLE_ENV_NODE_VERSION: '26',
  })
})

test('every variable of the public surface is accepted', () => {
  const names =
    readFileSync('tools/surface/surface.txt', 'utf8').match(/^HOLDFAST_[A-Z]\S*$/gm) ?? []

  assert.ok(names.length > 0)
  assertKnownVariables(Object.fromEntries(names.map((name) => [name.replace('*', 'A'), 'a'])))
})
