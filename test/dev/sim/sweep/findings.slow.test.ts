/** A finding shows the values that differ, and the lines of the application that have caused it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, service, sql, system } from 'holdfast/services'
import type { Flow } from 'holdfast-dev/sim'
import { z } from 'zod'
import { createClub, FLOWS } from './club.ts'
import { sweepSome } from './sweep-some.ts'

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

test("a finding has all of the user's frames, and none of a call that was sent with it", async () => {
  const scenario = createClub(FLOWS.donate, 'ignores-key')

  const [finding] = (await sweepSome({ scenario }, /sent twice/)).findings

  assert.deepEqual(finding?.evidence.slice(0, 4), [
    'The call bank.example POST /charges:',
    '  at club/bank.ts:5 in send',
    '  at club/bank.ts:10 in charge',
    '  at club/server.ts:14 in donate',
  ])
  assert.match(finding.line ?? '', /called from club\/server\.ts:14/)
  assert.doesNotMatch(finding.evidence.join(), /readRates/)
})
