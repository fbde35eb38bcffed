import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, test } from 'node:test'
import { replace } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { billing, mail, payments } from './billing.ts'
import { recipe } from './system.ts'

/** What the vendors were asked to do, with the day of January. The test starts on the 5th. */
const seen: string[] = []
const note = (what: string) => void seen.push(`${what} ${new Date().getUTCDate()}`)
let card: 'paid' | 'soft' | 'hard'

const app = await startTestSystem(recipe, {
  replacements: [
    replace(mail, () => async () => note('mail')),
    replace(payments, () => ({
      async pay() {
        note('charge')
        return card
      },
    })),
  ],
})
after(() => app.stop())

async function markOverdue(cents: number, result: typeof card = 'soft'): Promise<void> {
  await app.reset()
  seen.length = 0
  card = result
  await app.sql('billing')`insert into customers values ('ada', 'overdue')`
  await app.client(billing).markOverdue({ invoice: 'i1', customer: 'ada', cents })
}

const standings = () => app.events(billing.standingChanged).map(({ status }) => status)

test('an unpaid invoice gets four reminders and charges, and the customer is suspended', async () => {
  await markOverdue(900)
  await app.advance('30d')

  assert.equal(
    seen.join(', '),
    'mail 5, charge 6, mail 6, charge 9, mail 9, charge 14, mail 14, charge 21',
  )
  assert.deepEqual(standings(), ['restricted', 'suspended'])
  assert.deepEqual(await app.sql('billing')`select status from customers`, [
    { status: 'suspended' },
  ])
})

test('a payment stops the reminders and the charges', async () => {
  await markOverdue(900)
  await app.advance('2d')
  await app.deliver(billing.paid, { invoice: 'i1' })
  await app.advance('30d')

  assert.deepEqual([seen, standings()], [['mail 5', 'charge 6', 'mail 6'], ['active']])
})

test('a new card is charged at once', async () => {
  await markOverdue(900, 'paid')
  await app.deliver(billing.cardUpdated, { invoice: 'i1' })
  await app.advance('30d')

  assert.deepEqual([seen, standings()], [['mail 5', 'charge 5'], ['active']])
})

test('after a hard decline, a large invoice waits for a review', async () => {
  await markOverdue(100_000, 'hard')
  await app.advance('7d')
  await app.deliver(billing.forgiven, { invoice: 'i1' })
  await app.settle()

  assert.deepEqual([seen, standings()], [['mail 5', 'charge 6'], ['active']])
})

test('the workflow has at most 35 lines, including its imports', () => {
  const text = readFileSync(new URL('./dunning.ts', import.meta.url), 'utf8')
  assert.ok(text.trimEnd().split('\n').length <= 35)
})
