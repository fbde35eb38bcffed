/**
 * F6: five services in series at 99.9% are not 99.9% available.
 *
 * The map should predict the combined availability and exclude dependencies that have a fallback.
 * The test sends one request for each combination of failed services. Availability is the total
 * probability of the combinations that succeed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openPgliteMemory } from '../../packages/dev/src/pglite/index.ts'
import { buildMap } from '../../packages/dev/src/map/index.ts'
import { withPrepare } from 'holdfast'
import {
  contract,
  edge,
  query,
  service,
  type Service,
  sql,
  system,
  type System,
} from 'holdfast/services'
import { simulateEach } from '../../packages/dev/src/sim/index.ts'
import { z } from 'zod'

const UP = 0.999
const SERVICES = 5

/** A bit mask of the services that are down. */
const Down = z.object({ down: z.coerce.number() })

function chainContract(index: number) {
  const http = { route: `GET /s${index}` } as const
  return contract(`s${index}`, { get: query({ input: Down, output: z.object({}), http }) })
}

const tables = sql({ migrations: new URL('./support/layer/', import.meta.url) })

/** Builds a chain in which each service calls the next, with or without a fallback. */
function buildChain(hasFallback: boolean): System {
  const contracts = Array.from({ length: SERVICES }, (_, index) => chainContract(index))
  const services = contracts.map((own, index): Service => {
    const next = contracts[index + 1]
    const fallbackOption = hasFallback ? { fallback: {} } : {}
    const ops = { get: { breaker: false, ...fallbackOption } }
    const uses = next === undefined ? [] : [edge(next, { deadline: '1s', ops })]
    return service(own, tables, {
      uses,
      authorize: { get: 'anyone' },
      handlers: {
        get: withPrepare(
          async ({ input, call }) => {
            if ((input.down & (1 << index)) !== 0) throw new Error('this service is down')
            const [below] = uses
            if (below !== undefined) await call(below.get, input)
          },
          () => ({}),
        ),
      },
    })
  })
  return system('chain', { services })
}

/** Returns the fraction of time in which the first service responds successfully. */
async function measureAvailability(chain: System): Promise<number> {
  let availability = 0
  const results = await simulateEach(chain, {
    postgres: openPgliteMemory,
    seeds: 1,
    faults: [],
    allow: {
      errors: chain.services.map(({ name }) => ({
        operation: `${name}.get`,
        error: /this service is down/,
      })),
    },
    workload: async (world) => {
      for (let down = 0; down < 2 ** SERVICES; down += 1) {
        const { status } = await world.request('s0', { path: `/s0?down=${down}` })
        if (status === 200) availability += probabilityOf(down)
      }
    },
  })
  assert.deepEqual(
    results.flatMap(({ violations }) => violations),
    [],
  )
  return availability
}

/** Returns the probability that exactly these services are down. */
function probabilityOf(down: number): number {
  const count = down.toString(2).replaceAll('0', '').length
  return UP ** (SERVICES - count) * (1 - UP) ** count
}

function predictAvailability(chain: System): number | undefined {
  const stores = Object.fromEntries(buildMap(chain).graph.stores.map(({ name }) => [name, 1]))
  const map = buildMap(chain, { availability: stores, availabilityDefault: UP })
  return map.paths.find(({ name }) => name === 's0.get')?.availability.withFallbacks.low
}

function round(ratio: number | undefined): string {
  return (ratio ?? 0).toFixed(9)
}

test('five services in series at 99.9% each are 99.501% available', async () => {
  assert.equal(round(await measureAvailability(buildChain(false))), round(UP ** SERVICES))
})

test('the map predicts the availability of the chain', () => {
  assert.equal(round(predictAvailability(buildChain(false))), '0.995009990')
})

test('with fallbacks the first service is 99.9% available, as the map predicts', async () => {
  assert.equal(round(await measureAvailability(buildChain(true))), round(UP))
  assert.equal(round(predictAvailability(buildChain(true))), round(UP))
})
