import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HoldfastError } from '../errors/index.ts'
import {
  command,
  contract,
  edge,
  foreign,
  service as serviceOf,
  sql,
  system,
} from '../model/index.ts'
import type { Connections } from '../db/index.ts'
import { pglite } from '../../../../test/support/databases.ts'
import { ManualWorld } from '../../../../test/support/manual-world.ts'
import { authorize, charge } from '../../../../test/support/payments-shop.ts'
import { paymentsService, paymentsSystem } from '../../../../test/support/payments.ts'
import { z } from 'zod'
import { hostService } from './host.ts'

test('H1: before the migrations are applied nobody is served, neighbour or stranger', async () => {
  const service = paymentsService()
  const host = hostService({
    service,
    system: paymentsSystem(service),
    world: new ManualWorld(),
    connections: {} as Connections,
    migrations: [],
    resolve: (target) => `http://${target}:1`,
    observe: () => undefined,
  })
  const request = {
    method: 'POST',
    path: authorize.path,
    headers: { 'content-type': 'application/json', 'idempotency-key': 'k' },
    readBody: () => Buffer.from(JSON.stringify(charge)),
    signal: new AbortController().signal,
  }

  const answers = await Promise.all([host.handle(request), host.handleStranger(request)])

  assert.deepEqual(
    answers.map(({ status }) => status),
    [503, 503],
  )
})

test('whoever sends events learns by a GET whether the database takes their effects', async () => {
  await using fresh = await pglite.fresh()
  let isAway = false
  const acquire: Connections['acquire'] = async (waitMsMax) => {
    if (isAway) throw new HoldfastError('HF_DB_UNREACHABLE', { detail: 'away' })
    return fresh.acquire(waitMsMax)
  }
  const world = new ManualWorld()
  const service = paymentsService()
  const host = hostService({
    service,
    system: paymentsSystem(service),
    world,
    connections: { ...fresh, acquire },
    migrations: [],
    resolve: (target) => `http://${target}:1`,
    observe: () => undefined,
  })
  const ask = async (): Promise<number> => {
    const request = { method: 'GET', path: '/holdfast/events', headers: {} }
    const { signal } = new AbortController()
    return (await host.handle({ ...request, readBody: () => new Uint8Array(), signal })).status
  }
  await host.start()

  const before = await ask()
  isAway = true
  await world.advance(1_001)
  const during = await ask()

  assert.deepEqual([before, during], [200, 503])
})

test('who calls over HTTP is ready for it when it has started, and nobody else prepares for that', async () => {
  const bank = contract('bank', { pay: command({ input: z.object({}) }) })
  const database = sql({ migrations: new URL('file:///nowhere/') })
  const bankService = serviceOf(bank, database, { handle: { pay: () => {} } })
  const prepared = async (transport: 'http' | 'mux', isForeign: boolean): Promise<number> => {
    await using connections = await pglite.fresh()
    const shop = serviceOf(contract('shop', {}), database, {
      uses: [edge(bank, { deadline: '1s', transport })],
      handle: {},
    })
    let times = 0
    const prepare = async (): Promise<void> => {
      times += 1
    }
    const world = new ManualWorld()
    Object.assign(world.network, { prepare })
    const host = hostService({
      service: shop,
      system: system('street', {
        services: isForeign ? [shop] : [shop, bankService],
        foreign: isForeign ? [foreign(bank)] : [],
      }),
      world,
      connections,
      migrations: [],
      resolve: (target) => `http://${target}:1`,
      observe: () => undefined,
    })
    await host.start()
    return times
  }

  assert.deepEqual(
    [await prepared('mux', true), await prepared('http', false), await prepared('mux', false)],
    [1, 1, 0],
  )
})
