/**
 * Goal: nobody is shown an answer that was made for somebody else, and nobody gets an old one too late.
 * Method: a foreign service that answers by the credentials of the request, which stand in no input; and a
 * callee that takes longer than its callers want to wait.
 */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { test } from 'node:test'
import { z } from 'zod'
import { contract, edge, query, unchecked } from '../../model/index.ts'
import type { WireHandler } from '../../world/index.ts'
import { ManualWorld } from '../../../../../test/support/manual-world.ts'
import { payments } from '../../../../../test/support/payments.ts'
import { json, scripted } from '../../../../../test/support/scripted.ts'
import { wrapped } from './wrap.ts'

test('an answer that depends on the tenant is kept for the tenant, and shared with nobody else', async () => {
  const tenant = new AsyncLocalStorage<number>()
  const own = (): number => tenant.getStore() ?? 0
  const { world, call } = await scripted(async (request) => json(200, { cents: own() })(request))
  const perTenant = edge(payments, {
    deadline: '1s',
    ops: { balance: { cache: { fresh: '1m', per: () => String(own()) } } },
  })
  const ask = async (id: number): Promise<unknown> =>
    tenant.run(id, async () => call(perTenant.balance, { account: 'mine' }))

  const together = await world.run(Promise.all([ask(1), ask(2), ask(1)]))
  const later = await world.run(Promise.all([ask(2), ask(1)]))

  assert.deepEqual(together, [{ cents: 1 }, { cents: 2 }, { cents: 1 }])
  assert.deepEqual(later, [{ cents: 2 }, { cents: 1 }])
  assert.equal(world.network.sent.length, 2)
})

test('inputs whose schema hides them in a class are told apart by what is sent', async () => {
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
  const { owner } = edge(accounts, { deadline: '1s', ops: { owner: { cache: { fresh: '1m' } } } })
  const { world, call } = await scripted(async (request) => {
    const asked: unknown = JSON.parse(new TextDecoder().decode(await request.readBody(99)))
    return json(200, asked)(request)
  })

  const answers = await world.run(Promise.all(['a', 'b', 'a'].map((id) => call(owner, id))))

  assert.deepEqual(answers, ['a', 'b', 'a'])
  assert.equal(world.network.sent.length, 2)
})

test('a function is asked again for an input that no JSON can tell from another', async () => {
  const world = new ManualWorld()
  const pages = contract('pages', {
    size: query({ input: unchecked<URLSearchParams>(), output: z.string() }),
  })
  const kept = edge(pages, { deadline: '1s', ops: { size: { cache: { fresh: '1m' } } } })
  const { size } = wrapped(kept, { size: (fields) => fields.toString() }, { world })
  const ask = (fields: string): Promise<string> => size(new URLSearchParams(fields))

  assert.deepEqual(await world.run(Promise.all([ask('a=1'), ask('a=2')])), ['a=1', 'a=2'])
})

test('who can have an old answer gets it while a fifth of his time is left, and the question goes on', async () => {
  const set: { world?: ManualWorld } = {}
  const slow: WireHandler = async (request) => {
    await new Promise<void>((resolve) => set.world?.timers.after(900, resolve))
    return json(200, { cents: 6 })(request)
  }
  const { world, call, facts } = await scripted(json(200, { cents: 5 }), slow)
  set.world = world
  const cache = { fresh: '10s', staleWhileRevalidate: '1ms', staleIfError: '1m' } as const
  const kept = edge(payments, { deadline: '1s', ops: { balance: { cache, retry: 1 } } })
  const ask = async (): Promise<unknown> => world.run(call.outcome(kept.balance, { account: 'a' }))
  await ask()
  await world.advance(20_000)

  const beganMs = world.clock.monotonicMs()
  const old = await ask()
  const tookMs = world.clock.monotonicMs() - beganMs
  await world.advance(200)
  const fresh = await ask()

  assert.deepEqual(old, { kind: 'done', value: { cents: 5 }, degraded: true })
  assert.equal(Math.round(tookMs), 800)
  assert.deepEqual(fresh, { kind: 'done', value: { cents: 6 }, degraded: false })
  assert.equal(world.network.sent.length, 2)
  assert.deepEqual(
    facts.map((each) => each.fact === 'called' && each.degraded),
    [undefined, 'stale;age=21', undefined],
  )
})
