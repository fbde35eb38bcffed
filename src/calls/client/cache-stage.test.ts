/**
 * Tests that the cache never serves a response to the wrong caller and serves stale responses in
 * time. One callee responds according to credentials that are not part of the input, and another is
 * slower than its callers can wait.
 */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { test } from 'node:test'
import { z } from 'zod'
import { contract, query } from '../model/contract.ts'
import { edge } from '../model/edge.ts'
import { unchecked } from '../../core/model/unchecked.ts'
import type { WireHandler } from '../../core/base/world/network.ts'
import { ManualWorld } from '../../../test/support/manual-world.ts'
import { payments } from '../../../test/support/payments.ts'
import { json, startScripted } from '../../../test/support/scripted-server.ts'
import { wrapFunctions } from './wrap.ts'

test('a response that depends on the tenant is cached separately for each tenant', async () => {
  const tenant = new AsyncLocalStorage<number>()
  const currentTenant = (): number => tenant.getStore() ?? 0
  const { world, call } = await startScripted(async (request) =>
    json(200, { cents: currentTenant() })(request),
  )
  const perTenant = edge(payments, {
    only: 'all',
    deadline: '1s',
    ops: { balance: { cache: { maxAge: '1m', varyBy: () => String(currentTenant()) } } },
  })
  const request = async (id: number): Promise<unknown> =>
    tenant.run(id, async () => call(perTenant.balance, { account: 'mine' }))

  const concurrent = await world.run(Promise.all([request(1), request(2), request(1)]))
  const later = await world.run(Promise.all([request(2), request(1)]))

  assert.deepEqual(concurrent, [{ cents: 1 }, { cents: 2 }, { cents: 1 }])
  assert.deepEqual(later, [{ cents: 2 }, { cents: 1 }])
  assert.equal(world.network.sent.length, 2)
})

test('inputs that the schema transforms into class instances are keyed by the value that is sent', async () => {
  class Account {
    readonly #id: string
    constructor(id: string) {
      this.#id = id
    }
    get id(): string {
      return this.#id
    }
  }
  const accounts = contract('accounts', {
    owner: query({
      input: z.string().transform((id) => new Account(id)),
      output: z.string(),
    }),
  })
  const { owner } = edge(accounts, { deadline: '1s', ops: { owner: { cache: { maxAge: '1m' } } } })
  const { world, call } = await startScripted(async (request) => {
    const input: unknown = JSON.parse(new TextDecoder().decode(await request.readBody(99)))
    return json(200, input)(request)
  })

  const outputs = await world.run(Promise.all(['a', 'b', 'a'].map((id) => call(owner, id))))

  assert.deepEqual(outputs, ['a', 'b', 'a'])
  assert.equal(world.network.sent.length, 2)
})

test('a wrapped function is not cached for inputs that JSON cannot distinguish', async () => {
  const world = new ManualWorld()
  const pages = contract('pages', {
    size: query({ input: unchecked<URLSearchParams>(), output: z.string() }),
  })
  const cachedEdge = edge(pages, { deadline: '1s', ops: { size: { cache: { maxAge: '1m' } } } })
  const { size } = wrapFunctions(cachedEdge, { size: (fields) => fields.toString() }, { world })
  const request = (fields: string): Promise<string> => size(new URLSearchParams(fields))

  assert.deepEqual(await world.run(Promise.all([request('a=1'), request('a=2')])), ['a=1', 'a=2'])
})

test('a stale response is served when a fifth of the deadline remains, and the request continues', async () => {
  const set: { world?: ManualWorld } = {}
  const slow: WireHandler = async (request) => {
    await new Promise<void>((resolve) => set.world?.timers.after(900, resolve))
    return json(200, { cents: 6 })(request)
  }
  const { world, call, telemetry } = await startScripted(json(200, { cents: 5 }), slow)
  set.world = world
  const cache = { maxAge: '10s', staleWhileRevalidate: '1ms', staleIfError: '1m' } as const
  const cachedEdge = edge(payments, {
    only: 'all',
    deadline: '1s',
    ops: { balance: { cache, retry: { maxAttempts: 1 } } },
  })
  const request = async (): Promise<unknown> =>
    world.run(call.outcome(cachedEdge.balance, { account: 'a' }))
  await request()
  await world.advance(20_000)

  const beganMs = world.clock.monotonicMs()
  const stale = await request()
  const durationMs = world.clock.monotonicMs() - beganMs
  await world.advance(200)
  const fresh = await request()

  assert.deepEqual(stale, { kind: 'ok', value: { cents: 5 }, degraded: true })
  assert.equal(Math.round(durationMs), 800)
  assert.deepEqual(fresh, { kind: 'ok', value: { cents: 6 }, degraded: false })
  assert.equal(world.network.sent.length, 2)
  assert.deepEqual(
    telemetry.map((each) => each.type === 'call.completed' && each.degraded),
    [undefined, 'stale;age=21', undefined],
  )
})
