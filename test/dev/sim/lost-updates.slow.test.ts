/**
 * Tests that a read-modify-write race loses an update in some seed, for every kind of handler.
 *
 * Nothing that Holdfast does around a handler may serialize access to the simulated database, or
 * races would occur in production but in no seed. Several clients concurrently read and set a
 * counter, without injected faults.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, type SqlExecutor, subscribe } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { type WorkloadContext, simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { byLevel } from '../../support/level.ts'

const SEEDS = byLevel({ push: 5, full: 20 })
const CONCURRENCY = 8

const Tick = z.object({ id: z.string() })
const meter = contract('meter', {
  plain: command({ input: Tick }),
  keyed: command({ input: Tick, idempotencyKey: ({ id }) => id }),
  refusing: command({ input: Tick, refuses: { broken: z.object({}) } }),
  insertFirst: command({ input: Tick }),
  union: command({ input: Tick }),
  emitting: command({ input: Tick, idempotencyKey: ({ id }) => id }),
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
        insertFirst: async ({ tx, input }) => {
          await tx.query('insert into entry (id) values ($1)', [input.id])
          await tick(tx)
        },
        union: async ({ tx }) => {
          // A union in the form that Drizzle generates, with a trailing comment like those that
          // tools add.
          await tx.query('(select ticks from "meter") union (select 0) -- meter; read')
          await tick(tx)
        },
        emitting: ({ input, emit }) => emit.ticked(input),
      },
      subscriptions: [subscribe(meter.ticked, async ({ tx }) => tick(tx))],
    }),
  ],
})

type Variant = (world: WorkloadContext, id: string) => Promise<unknown>

const variants: Readonly<Record<string, Variant>> = {
  'commands without an idempotency key': async (w, id) => w.client(meter).plain({ id }),
  'commands with an idempotency key': async (w, id) => w.client(meter).keyed({ id }),
  'commands that may refuse': async (w, id) => w.client(meter).refusing({ id }),
  'commands that write something else first': async (w, id) => w.client(meter).insertFirst({ id }),
  'commands that read with a parenthesized union': async (w, id) => w.client(meter).union({ id }),
  'event handlers that race with commands': async (w, id) =>
    id.endsWith('0') ? w.client(meter).plain({ id }) : w.client(meter).emitting({ id }),
}

for (const [name, send] of Object.entries(variants)) {
  test(`${name} lose updates`, async () => {
    const { violations } = await simulate(clock, {
      seeds: SEEDS,
      faults: [],
      workload: async (world) => {
        await world.concurrently(CONCURRENCY, async (n) => {
          for (let time = 0; time < 3; time += 1) await send(world, `${n}-${time}`)
        })
      },
      finally: {
        'every tick counts': async ({ sql: read }) => {
          const [row] = await read('meter')`select ticks from meter`
          return row?.['ticks'] === 3 * CONCURRENCY
        },
      },
    })

    assert.ok(violations.length > 0)
    assert.deepEqual([...new Set(violations.map(({ check }) => check))], ['every tick counts'])
  })
}
