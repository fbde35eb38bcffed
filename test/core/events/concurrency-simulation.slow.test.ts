/**
 * Tests in virtual time that an edge's throughput follows its subscription's `concurrency` and the
 * number of instances, and that each key keeps its order under faults.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, subscribe, withPrepare } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { simulate, type SimulateOptions } from 'holdfast-dev/sim'
import { z } from 'zod'
import { sleep } from '../../dev/sim/small-system.ts'
import { byLevel } from '../../support/level.ts'
import { findProtectedRun } from '../../support/seeds.ts'

const EVENTS = 72
const KEYS = 24

const writers = contract('writers', {
  write: command({ input: z.object({}), idempotencyKey: () => 'once' }),
  kept: event({
    payload: z.object({ key: z.string(), n: z.int() }),
    orderingKey: ({ key }) => key,
  }),
})

const databaseOf = (name: string) =>
  sql({ migrations: new URL(`../../stress/world/${name}/`, import.meta.url) })

/** Runs handlers that take 200 ms, and adds the most that ran at once to the result. */
async function run(hasPrepare: boolean, options: Partial<SimulateOptions>) {
  let [running, peak] = [0, 0]
  const work = async (): Promise<void> => {
    running += 1
    peak = Math.max(peak, running)
    await sleep(200)
    running -= 1
  }
  const insert = 'insert into seen (id, key, n) values ($1, $2, $3)'
  const producer = service(writers, databaseOf('writers'), {
    handlers: {
      write: ({ emit }) => {
        for (let n = 0; n < EVENTS; n += 1)
          emit.kept({ key: `k${n % KEYS}`, n: 1 + Math.floor(n / KEYS) })
      },
    },
  })
  const consumer = service(contract('readers', {}), databaseOf('readers'), {
    handlers: {},
    subscriptions: [
      subscribe(
        writers.kept,
        hasPrepare
          ? withPrepare(
              work,
              async ({ tx, id, event: { key, n } }) => void (await tx.query(insert, [id, key, n])),
            )
          : async ({ tx, id, event: { key, n } }) => void (await tx.query(insert, [id, key, n])),
        { concurrency: 5 },
      ),
    ],
  })
  const result = await simulate(system('shop', { services: [producer, consumer] }), {
    workload: async (world) => {
      for (let attempts = 0; attempts < 200; attempts += 1) {
        if ((await world.client(writers).write.outcome({})).kind === 'ok') return
        await world.sleep('200ms')
      }
    },
    finally: {
      'every event is applied once, in order per key': async (context) => {
        const rows = await context.sql('readers')`
          select n = row_number() over (partition by key order by place) as ok from seen`
        return rows.length === EVENTS && rows.every(({ ok }) => ok === true)
      },
    },
    ...options,
  })
  assert.deepEqual(result.violations, [])
  return { ...result, peak }
}

test('two instances run twice as many handlers as one', async () => {
  const peaks: number[] = []
  for (const readers of [1, 2])
    peaks.push((await run(true, { seeds: [1], faults: [], instances: { readers } })).peak)

  assert.deepEqual(peaks, [5, 10])
})

for (const hasPrepare of [false, true]) {
  test(`each key keeps its order under faults, with ${hasPrepare ? 'single events' : 'batches'}`, async () => {
    await findProtectedRun(
      {
        recorded: 1,
        searchUpTo: byLevel({ push: 20, full: 3 }),
        isReached: ({ faultsFired }) => 'crash' in faultsFired,
      },
      (seeds: readonly number[]) =>
        run(hasPrepare, { seeds, instances: { writers: 2, readers: 3 } }),
    )
  })
}
