import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { command, contract } from '../../calls/model/contract.ts'
import { edge } from '../../calls/model/edge.ts'
import { external, system } from '../model/system.ts'
import { service as serviceOf } from '../model/service.ts'
import { sql } from '../../core/model/executor.ts'
import type { ConnectionPool } from '../../core/db/connection.ts'
import { pglite } from '../../../test/support/databases.ts'
import { ManualWorld } from '../../../test/support/manual-world.ts'
import { authorize, charge } from '../../../test/support/payments-shop.ts'
import { paymentsService, paymentsSystem } from '../../../test/support/payments.ts'
import { z } from 'zod'
import { assembleHost } from '../../serve/assemble-host.ts'

test('nothing-is-served-before-activation: no internal or public request is served before the migrations are applied', async () => {
  const service = paymentsService()
  const host = assembleHost({
    service,
    system: paymentsSystem(service),
    world: new ManualWorld(),
    connections: {} as ConnectionPool,
    migrations: [],
    resolve: (target) => `http://${target}:1`,
    onTelemetry: () => undefined,
  })
  const request = {
    method: 'POST',
    path: authorize.path,
    headers: { 'content-type': 'application/json', 'idempotency-key': 'k' },
    readBody: () => Buffer.from(JSON.stringify(charge)),
    signal: new AbortController().signal,
  }

  const responses = await Promise.all([host.handle(request), host.handlePublic(request)])

  assert.deepEqual(
    responses.map(({ status }) => status),
    [503, 503],
  )
})

test("a GET on the events path reports whether the consumer's database accepts writes", async () => {
  await using fresh = await pglite.fresh()
  let isUnreachable = false
  const acquire: ConnectionPool['acquire'] = async (waitMsMax) => {
    if (isUnreachable) throw new HoldfastError('HF_DB_UNREACHABLE', { detail: 'unreachable' })
    return fresh.acquire(waitMsMax)
  }
  const world = new ManualWorld()
  const service = paymentsService()
  const host = assembleHost({
    service,
    system: paymentsSystem(service),
    world,
    connections: { ...fresh, acquire },
    migrations: [],
    resolve: (target) => `http://${target}:1`,
    access: 'audit',
    onTelemetry: () => undefined,
  })
  const probe = async (): Promise<number> => {
    const request = { method: 'GET', path: '/holdfast/events', headers: {} }
    const { signal } = new AbortController()
    return (await host.handle({ ...request, readBody: () => new Uint8Array(), signal })).status
  }
  await host.start()

  const before = await probe()
  isUnreachable = true
  await world.advance(1_001)
  const during = await probe()

  assert.deepEqual([before, during], [200, 503])
})

test('a service prepares the HTTP client at startup only if it makes calls', async () => {
  const bank = contract('bank', { pay: command({ input: z.object({}) }) })
  const database = sql({ migrations: new URL('file:///nowhere/') })
  const bankService = serviceOf(bank, database, { handlers: { pay: () => {} } })
  const countPrepareCalls = async (hasEdge: boolean, isExternal: boolean): Promise<number> => {
    await using connections = await pglite.fresh()
    const shop = serviceOf(contract('shop', {}), database, {
      uses: hasEdge ? [edge(bank, { deadline: '1s' })] : [],
      handlers: {},
    })
    let count = 0
    const prepare = async (): Promise<void> => {
      count += 1
    }
    const world = new ManualWorld()
    Object.assign(world.network, { prepare })
    const host = assembleHost({
      service: shop,
      system: system('street', {
        services: isExternal ? [shop] : [shop, bankService],
        external: isExternal ? [external(bank)] : [],
      }),
      world,
      connections,
      migrations: [],
      resolve: (target) => `http://${target}:1`,
      onTelemetry: () => undefined,
    })
    await host.start()
    return count
  }

  assert.deepEqual(
    [
      await countPrepareCalls(true, true),
      await countPrepareCalls(true, false),
      await countPrepareCalls(false, false),
    ],
    [1, 1, 0],
  )
})
