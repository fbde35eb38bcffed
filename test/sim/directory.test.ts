/**
 * A directory that is wrong: silent, or it knows nobody, or one of three.
 *
 * Goal: a service goes on finding its neighbours, all of them. Method: three shelves that do 50 looks a
 * second each, a page that needs 80, and a directory whose every other answer is wrong. Whoever
 * believed it that nobody is there could not call; whoever believed it that one is there would overload it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withPrepare, contract, edge, query, service, sql, system } from 'holdfast'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'

const SECONDS = 60
const EVERY_MS = 12.5

/** Every other answer that the page gets: what is said twice is true. */
const WRONG = [1, 3, 5].map((ordinal) => `discovery-flap:page>shelf#${ordinal}`)

const look = query({ input: z.object({ sku: z.string() }), output: z.object({ left: z.int() }) })
const shelf = contract('shelf', { look })
const page = contract('page', { show: look })
const database = sql({ migrations: new URL('./audit/migrations/', import.meta.url) })
const shelves = edge(shelf, { deadline: '1s' })

const shop = system('shop', {
  services: [
    service(shelf, database, { handlers: { look: async () => ({ left: 7 }) } }),
    service(page, database, {
      uses: [shelves],
      handlers: {
        show: withPrepare(
          async ({ input, call }) => call(shelves.look, input),
          ({ prepared }) => prepared,
        ),
      },
    }),
  ],
})

test('whatever a directory forgets for a while, every call finds a neighbour who has time', async () => {
  const failed = new Set<string>()
  const { violations, coverage } = await simulate(shop, {
    // In these worlds the database has more than one connection.
    seeds: [2, 3],
    plan: WRONG,
    faultDuration: '90s',
    instances: { shelf: 3 },
    cpu: { shelf: '20ms' },
    workload: async (world) => {
      const asked: Promise<unknown>[] = []
      for (let n = 0; n < (SECONDS * 1_000) / EVERY_MS; n += 1) {
        const answer = world.client(page).show({ sku: `s${n}` })
        asked.push(answer.catch((error: unknown) => failed.add(String(error))))
        // oxlint-disable-next-line no-await-in-loop -- they come at a steady rate.
        await world.sleep(`${EVERY_MS}ms`)
      }
      await Promise.all(asked)
    },
  })

  assert.deepEqual(violations, [])
  assert.deepEqual([...failed].slice(0, 5), [])
  const struck = coverage.find(({ target }) => target === 'page>shelf')?.faults['discovery-flap'] ?? 0
  assert.equal(struck, 2 * WRONG.length)
})
