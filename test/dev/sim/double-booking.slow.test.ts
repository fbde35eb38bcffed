/**
 * Tests that a single statement that checks and writes can still race with another, so that a seat
 * is booked twice.
 *
 * As on a real server, `insert … where not exists (…)` and a trigger that checks before inserting
 * must fail in some seed. A booking protected by a lock must be correct in every seed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SqlExecutor } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { byLevel } from '../../support/level.ts'
import { findFailure } from '../../support/seeds.ts'

/** Few seeds show the race. */
const SEEDS = 60
const FAILING_SEED = 25
const GUESTS = 6

const Guest = z.object({ guest: z.string() })
const hall = contract('hall', {
  plain: command({ input: Guest }),
  guarded: command({ input: Guest }),
  locked: command({ input: Guest }),
})

async function book(tx: SqlExecutor, guest: string): Promise<void> {
  await tx.query(
    `insert into booking (seat, guest)
     select 1, $1 where not exists (select from booking where seat = 1)`,
    [guest],
  )
}

const halls = system('halls', {
  services: [
    service(hall, sql({ migrations: new URL('./hall/migrations/', import.meta.url) }), {
      handlers: {
        plain: async ({ tx, input }) => book(tx, input.guest),
        guarded: async ({ tx, input }) => {
          await tx.query('insert into guarded (seat, guest) values (1, $1)', [input.guest])
        },
        locked: async ({ tx, input }) => {
          await tx.query('select pg_advisory_xact_lock(1)')
          await book(tx, input.guest)
        },
      },
    }),
  ],
})

async function bookSeat(
  variant: 'plain' | 'guarded' | 'locked',
  seeds: number | readonly number[],
) {
  return simulate(halls, {
    seeds,
    faults: [],
    workload: async (world) => {
      await world.concurrently(GUESTS, async (n) => world.client(hall)[variant]({ guest: `${n}` }))
    },
    finally: {
      'a seat has one guest': async ({ sql: read }) => {
        const [row] = await read('hall')`
          select (select count(*) from booking)::int + (select count(*) from guarded)::int as guests`
        return row?.['guests'] === 1
      },
    },
  })
}

for (const variant of ['plain', 'guarded'] as const) {
  test(`a ${variant} booking sometimes books a seat twice`, async () => {
    const { violations } = await findFailure(
      { recorded: FAILING_SEED, searchUpTo: SEEDS },
      (seeds) => bookSeat(variant, seeds),
    )

    for (const { check } of violations) assert.equal(check, 'a seat has one guest')
  })
}

test('a locked booking never books a seat twice', async () => {
  const { violations } = await bookSeat(
    'locked',
    byLevel({ push: [1, 2, FAILING_SEED], full: SEEDS }),
  )

  assert.deepEqual(violations, [])
})
