/**
 * N9: bandwidth is finite.
 *
 * An oversized body should be rejected on arrival, with an error that states the limit, and nothing
 * should be stored. The shop receives lines with notes from 1 KiB to 4 MiB, and a caller receives a
 * response above its limit.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, external, query, system } from 'holdfast/services'
import { type WorkloadContext, simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { byLevel } from '../support/level.ts'
import { naiveShop, holdfastShop, naiveOrders } from './support/shop.ts'

const KIB = 1_024
const SIZES = [1, 100, 900, 1_025, 2_048, 4_096].map((size) => size * KIB)

/** Sends one line of each size and returns the responses. */
async function sendAll(
  world: WorkloadContext,
): Promise<readonly Awaited<ReturnType<WorkloadContext['request']>>[]> {
  return Promise.all(
    SIZES.map(async (size) => {
      const body = { orderId: `o${size}`, n: 1, note: 'x'.repeat(size) }
      return world.request('orders', { method: 'POST', path: '/orders/add', body })
    }),
  )
}

test('without a size limit, an oversized line is accepted, rejected downstream and lost', async () => {
  let accepted = 0
  const { violations } = await simulate(naiveShop(), {
    access: 'audit', // The naive version declares no edges.
    seeds: 1,
    faults: [],
    stubs: { orders: naiveOrders },
    workload: async (world) => {
      accepted = (await sendAll(world)).filter(({ status }) => status === 200).length
    },
    finally: {
      'every line that was accepted is packed': async ({ sql }) =>
        (await sql('warehouse')`select 1 from packed`).length === accepted,
    },
  })

  assert.equal(accepted, SIZES.length)
  assert.equal(violations[0]?.check, 'every line that was accepted is packed')
})

test('with a size limit, large lines are rejected with the limit and small lines are packed', async () => {
  let responses: readonly Awaited<ReturnType<WorkloadContext['request']>>[] = []
  const { violations } = await simulate(holdfastShop(), {
    seeds: byLevel({ push: 1, full: 5 }),
    faults: [],
    workload: async (world) => {
      responses = await sendAll(world)
    },
    finally: {
      'exactly the accepted lines are stored and packed': async ({ sql }) => {
        const accepted = responses.filter(({ status }) => status === 200).length
        assert.equal(accepted, 3)
        assert.equal((await sql('warehouse')`select 1 from packed`).length, accepted)
        assert.equal((await sql('orders')`select 1 from line`).length, accepted)
      },
    },
  })

  assert.deepEqual(violations, [])
  for (const { status, text } of responses.slice(3)) {
    assert.equal(status, 413)
    assert.match(text, /HF_BODY_TOO_LARGE/)
    assert.match(text, /exceeds the limit of 1048576/)
  }
})

test('an oversized response fails the call with an error that states the limit', async () => {
  const album = contract('album', {
    photo: query({ input: z.object({ n: z.int() }), output: z.object({ bytes: z.string() }) }),
  })
  const messages: string[] = []
  const { violations } = await simulate(
    system('album', { services: [], external: [external(album)] }),
    {
      seeds: 1,
      faults: [],
      allow: { noResult: ['album.photo'] },
      stubs: {
        album: () => ({ fetch: () => Response.json({ bytes: 'x'.repeat(9_000 * KIB) }) }),
      },
      workload: async (world) => {
        const outcome = await world.client(album).photo.outcome({ n: 1 })
        messages.push('error' in outcome ? outcome.error.message : outcome.kind)
      },
    },
  )

  assert.deepEqual(violations, [])
  assert.match(messages[0] ?? '', /exceeds the limit of 8388608/)
})
