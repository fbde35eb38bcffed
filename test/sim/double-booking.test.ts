/**
 * One statement that decides and writes is not alone in the world: two of them book one seat.
 *
 * Goal: `insert … where not exists (…)`, and a trigger that looks before it lets a row in, are wrong in some world,
 * as they are on every server; what is guarded by a lock is right in all of them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, service, sql, type SqlExecutor, system } from 'holdfast'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'

const SEEDS = 20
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

const ways = [
  ['plain', false],
  ['guarded', false],
  ['locked', true],
] as const

for (const [way, isSafe] of ways) {
  test(`a seat that is booked in a way that is ${way} is ${isSafe ? 'never' : 'sometimes'} booked twice`, async () => {
    const { violations } = await simulate(halls, {
      seeds: SEEDS,
      faults: [],
      workload: async (world) => {
        await world.concurrently(GUESTS, async (n) => world.client(hall)[way]({ guest: `${n}` }))
      },
      finally: {
        'a seat has one guest': async ({ sql: read }) => {
          const [row] = await read('hall')`
            select (select count(*) from booking)::int + (select count(*) from guarded)::int as guests`
          return row?.['guests'] === 1
        },
      },
    })

    assert.equal(violations.length === 0, isSafe)
    for (const { check } of violations) assert.equal(check, 'a seat has one guest')
  })
}
