/**
 * N1: a request never arrives.
 *
 * No call should outlast its deadline, and lost requests should be retried where that is safe.
 * Clients pay through a checkout service that calls a card service, on a network that loses
 * requests.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { external, system } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { byLevel } from '../support/level.ts'
import { findFailure } from '../support/seeds.ts'
import { cardService, shopping, till, tillWithoutDeadline } from './support/till.ts'

const DEADLINE_MS = 3_000

test('without a deadline, a lost request blocks for five minutes until `fetch` times out', async () => {
  const naiveSystem = system('shopping', { services: [cardService], external: [external(till)] })

  let longestMs = 0
  const isFailure = (): boolean => longestMs >= 300_000
  await findFailure({ recorded: 2, searchUpTo: 4, isFailure }, (seeds) =>
    simulate(naiveSystem, {
      access: 'audit', // The naive version declares no edges.
      seeds,
      faults: ['request-loss'],
      stubs: { till: tillWithoutDeadline },
      workload: async (world) =>
        world.concurrently(20, async (n) => {
          const startMs = performance.now()
          const request = { method: 'POST', path: '/till/pay', body: { orderId: `o${n}` } }
          await world.request('till', { ...request, deadline: '10m' }).catch(() => undefined)
          longestMs = Math.max(longestMs, performance.now() - startMs)
        }),
    }),
  )
})

test('through an edge, no call outlasts its deadline and nearly all calls succeed', async () => {
  const kinds: string[] = []
  let longestMs = 0
  const seeds = byLevel({ push: 3, full: 20 })
  const { violations, faultsFired } = await simulate(shopping, {
    seeds,
    faults: ['request-loss'],
    workload: async (world) => {
      const client = world.client(till, { deadline: `${DEADLINE_MS}ms` })
      await world.concurrently(20, async (n) => {
        const startMs = performance.now()
        kinds.push((await client.pay.outcome({ orderId: `o${n}` })).kind)
        longestMs = Math.max(longestMs, performance.now() - startMs)
      })
    },
  })
  const succeeded = kinds.filter((kind) => kind === 'ok')
  assert.deepEqual(violations, [])
  assert.ok((faultsFired['request-loss'] ?? 0) >= seeds / 4)
  assert.ok(longestMs <= DEADLINE_MS + 1)
  assert.ok(succeeded.length > 0.98 * kinds.length)
})
