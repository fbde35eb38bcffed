/**
 * Tests faulty service discovery, which does not respond, returns no endpoints, or returns only one
 * of three.
 *
 * A service must keep using all instances of its dependency. Three instances each serve 50 requests
 * per second, the caller needs 80, and every other lookup is wrong. A caller that trusted an empty
 * result could not call at all, and one that trusted a single endpoint would overload it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withPrepare } from 'holdfast'
import { contract, edge, query, service, sql, system } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { byLevel } from '../../support/level.ts'

/** With these seeds, the database pool has more than one connection. Seed 8 has all three kinds of wrong result. */
const SEEDS = byLevel({ push: [8], full: [2, 3] })
const SECONDS = 60
const EVERY_MS = 12.5

/** Every other lookup is wrong, because the caller accepts a result that it gets twice in a row. */
const DISCOVERY_FAULTS = [1, 3, 5].map((ordinal) => `discovery-flap:page>shelf#${ordinal}`)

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

test('every call reaches an instance with spare capacity while service discovery flaps', async () => {
  const failed = new Set<string>()
  const { violations, coverage } = await simulate(shop, {
    seeds: SEEDS,
    plan: DISCOVERY_FAULTS,
    faultDuration: '90s',
    instances: { shelf: 3 },
    cpu: { shelf: '20ms' },
    workload: async (world) => {
      const calls: Promise<unknown>[] = []
      for (let n = 0; n < (SECONDS * 1_000) / EVERY_MS; n += 1) {
        const response = world.client(page).show({ sku: `s${n}` })
        calls.push(response.catch((error: unknown) => failed.add(String(error))))
        await world.sleep(`${EVERY_MS}ms`)
      }
      await Promise.all(calls)
    },
  })

  assert.deepEqual(violations, [])
  assert.deepEqual([...failed].slice(0, 5), [])
  const injected =
    coverage.find(({ target }) => target === 'page>shelf')?.faults['discovery-flap'] ?? 0
  assert.equal(injected, SEEDS.length * DISCOVERY_FAULTS.length)
})
