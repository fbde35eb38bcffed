/**
 * Whoever reads, decides and writes loses an update in some world, whatever kind of handler he has written.
 *
 * Goal: nothing that Holdfast does around a handler keeps the simulated database to itself. Then races would
 * be there in production, and in no seed. Method: a meter that is read and set, by several at once, in a world
 * without any fault.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, event, service, sql, type SqlExecutor, system, subscribe } from 'holdfast'
import { type WorkloadContext, simulate } from 'holdfast-dev/sim'
import { z } from 'zod'

const SEEDS = 20
const AT_ONCE = 8

const Tick = z.object({ id: z.string() })
const meter = contract('meter', {
  plain: command({ input: Tick }),
  keyed: command({ input: Tick, idempotencyKey: ({ id }) => id }),
  refusing: command({ input: Tick, refuses: { broken: z.object({}) } }),
  entered: command({ input: Tick }),
  united: command({ input: Tick }),
  told: command({ input: Tick, idempotencyKey: ({ id }) => id }),
  ticked: event({ payload: Tick, orderingKey: ({ id }) => id }),
})

async function tick(tx: SqlExecutor): Promise<void> {
  const { rows } = await tx.query<{ ticks: number }>('select ticks from meter')
  await tx.query('update meter set ticks = $1', [(rows[0]?.ticks ?? 0) + 1])
}

const clock = system('clock', {
  services: [
    service(meter, sql({ migrations: new URL('./meter/migrations/', import.meta.url) }), {
      handlers: {
        plain: async ({ tx }) => tick(tx),
        keyed: async ({ tx }) => tick(tx),
        refusing: async ({ tx }) => tick(tx),
        entered: async ({ tx, input }) => {
          await tx.query('insert into entry (id) values ($1)', [input.id])
          await tick(tx)
        },
        united: async ({ tx }) => {
          // As Drizzle writes it, with a comment such as tools add.
          await tx.query('(select ticks from "meter") union (select 0) -- meter; read')
          await tick(tx)
        },
        told: ({ input, emit }) => emit.ticked(input),
      },
      subscriptions: [subscribe(meter.ticked, async ({ tx }) => tick(tx))],
    }),
  ],
})

type Way = (world: WorkloadContext, id: string) => Promise<unknown>

const ways: Readonly<Record<string, Way>> = {
  'commands without a key': async (w, id) => w.client(meter).plain({ id }),
  'commands with a key': async (w, id) => w.client(meter).keyed({ id }),
  'commands that may refuse': async (w, id) => w.client(meter).refusing({ id }),
  'commands that write something else first': async (w, id) => w.client(meter).entered({ id }),
  'commands that read in an unusual way': async (w, id) => w.client(meter).united({ id }),
  'events beside commands': async (w, id) =>
    id.endsWith('0') ? w.client(meter).plain({ id }) : w.client(meter).told({ id }),
}

for (const [who, way] of Object.entries(ways)) {
  test(`${who} lose updates`, async () => {
    const { violations } = await simulate(clock, {
      seeds: SEEDS,
      faults: [],
      workload: async (world) => {
        await world.concurrently(AT_ONCE, async (n) => {
          for (let time = 0; time < 3; time += 1) await way(world, `${n}-${time}`)
        })
      },
      finally: {
        'every tick counts': async ({ sql: read }) => {
          const [row] = await read('meter')`select ticks from meter`
          return row?.['ticks'] === 3 * AT_ONCE
        },
      },
    })

    assert.ok(violations.length > 0)
    assert.deepEqual([...new Set(violations.map(({ check }) => check))], ['every tick counts'])
  })
}
