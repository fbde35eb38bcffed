/** A finding shows the values that differ, however wide their row is. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, service, sql, system } from 'holdfast/services'
import type { Flow } from 'holdfast-dev/sim'
import { z } from 'zod'
import { sweepSome } from '../sweep/sweep-some.ts'

const water = contract('water', {
  use: command({ input: z.object({ amount: z.literal(2) }), idempotencyKey: 'from-caller' }),
})
const database = sql({
  migrations: new URL('./water/', import.meta.url),
})

test('a lost update in the last of seven columns shows both of its values', async () => {
  const own = service(water, database, {
    handlers: {
      async use({ tx, input }) {
        const { rows } = await tx.query<{ liters: number }>('select liters from meters')
        await tx.query('update meters set liters = $1', [Number(rows[0]?.liters) + input.amount])
      },
    },
  })

  const flow: Flow = async (app) => {
    await app.client(water).use({ amount: 2 })
    await app.client(water).use({ amount: 2 })
  }

  const { findings } = await sweepSome(
    { system: system('utility', { services: [own] }), scenario: { flows: { flow } } },
    /2\) arrives while .* before `update meters/,
  )

  assert.match(findings[0]?.evidence.join('\n') ?? '', /^- .*"liters":4,…}\n\+ .*"liters":2,…}$/m)
})
