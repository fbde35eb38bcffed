import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as v from 'valibot'
import { z } from 'zod'
import { toDate } from '../../base/world/timestamp.ts'
import { toTemplate } from '../../jobs/schedules.ts'
import { encodeDeclaredResult } from '../../workflows/declared-result.ts'
import { job } from '../jobs/job.ts'
import type { Schema } from '../schema.ts'
import { serializeWork } from './serialize.ts'

const CARD = '4111222233334242'
const lastFour = (text: string): string => text.slice(-4)
const masked = z.string().transform((text) => `****${lastFour(text)}`)
const checkedAndMasked = z.string().length(16).pipe(masked)

test('a value that its schema masks or drops is refused, if only the unmasked form can be stored', async () => {
  const user = z.object({ id: z.int(), note: z.string() })
  const hiding: [Schema, unknown][] = [
    [z.object({ number: checkedAndMasked }), { number: CARD }],
    [z.array(z.string().length(16).transform(lastFour)), [CARD]],
    [v.pipe(v.string(), v.length(16), v.transform(lastFour)), CARD],
    [z.object({ pan: z.string() }).transform(({ pan }) => ({ end: lastFour(pan) })), { pan: CARD }],
    [z.email().transform((email) => email.replace(/^.*@/, '***@')), 'ada@example.com'],
    [z.object({ password: z.string().transform(btoa) }), { password: 'tulip77' }],
    [user.transform(({ id }) => ({ id })), { id: 1, note: 'is in debt' }],
    [user.transform(({ id }) => ({ userId: id })), { id: 1, note: 'is in debt' }],
    [user.transform(({ id }) => ({ owner: id })), { id: 1, note: 'is in debt' }],
  ]
  for (const [schema, value] of hiding)
    for (const destination of ['stored', 'event'] as const) {
      const { issues } = await serializeWork(schema, value, destination)
      assert.match(issues?.[0]?.message ?? '', /masks or drops/, JSON.stringify(value))
    }
})

test('a mask that accepts its own result is stored masked, and a schedule refuses it', async () => {
  assert.partialDeepStrictEqual(await serializeWork(masked, CARD, 'stored'), { text: '"****4242"' })
  await assert.rejects(
    toTemplate({ job: Object(job({ name: 'charge', input: masked })) }, CARD),
    /masks or drops/,
  )
})

test('a transform that only converts a value is accepted', async () => {
  const text = z.string()
  const name = z.object({ first: text, last: text })
  const named = z.object({ nick: text.optional(), full: text })
  const tagged = z.object({ type: z.literal('user'), id: z.int() })
  const converting: [Schema, unknown][] = [
    [text.transform((each) => each.split(',')), 'a,b'],
    [text.transform((each) => each.replace('+49 ', '0')), '+49 171 1234567'],
    [text.transform(BigInt), CARD],
    [text.transform((each) => `${each}/**/*.csv`), 'exports'],
    [text.transform((each) => `**${each.trim().toUpperCase()}**`), 'invoice '],
    [
      name.transform(({ first, last }) => ({ given: first, family: last })),
      { first: 'Ada', last: 'King' },
    ],
    [named.transform(({ nick, full }) => ({ label: nick ?? full })), { nick: 'Ada', full: 'King' }],
    [text.transform((each) => each.slice(0, 4)), '2027-01-08'],
    [z.object({ pin: text.transform(Number) }), { pin: '0042' }],
    [z.object({ password: text.trim() }), { password: ' tulip77 ' }],
    [z.object({ secret: text.transform((each) => Buffer.from(each)) }), { secret: 'tulip77' }],
    [name.transform(({ first }) => ({ initial: first[0] })), { first: 'Ada', last: 'King' }],
    [tagged.transform(({ id }) => ({ id })), { type: 'user', id: 1 }],
  ]
  for (const [schema, value] of converting)
    assert.equal(
      (await serializeWork(schema, value, 'event')).issues,
      undefined,
      JSON.stringify(value),
    )
})

test("a step stores only what its `result` declares, unless that rejects the step's value", async () => {
  const charge = { id: 'c1', at: toDate(0), card: CARD }
  const declared = z.object({ id: z.string(), at: z.date() })

  assert.equal(
    await encodeDeclaredResult(charge, declared),
    '{"id":"c1","at":{"~date":"1970-01-01T00:00:00.000Z"}}',
  )
  assert.equal(
    await encodeDeclaredResult(charge, z.object({ card: masked })),
    '{"card":"****4242"}',
  )
  await assert.rejects(encodeDeclaredResult(CARD, checkedAndMasked), /masks or drops/)
  assert.match(await encodeDeclaredResult(charge, z.object({ chargeId: z.string() })), /"id":"c1"/)
})
