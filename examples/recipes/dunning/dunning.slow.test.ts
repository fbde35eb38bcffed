import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, mock, test } from 'node:test'
import { startTestSystem } from 'holdfast-dev/testing'
import { mailer, payments } from './billing.ts'
import { dunning } from './dunning.ts'

/** What the vendors were asked to do, with the day of January. The test starts on the 5th. */
const seen: string[] = []
const note = (what: string) => void seen.push(`${what} ${new Date().getUTCDate()}`)
let card: 'paid' | 'soft' | 'hard'

const migrations = new URL('./migrations/', import.meta.url)
const app = await startTestSystem({ workflows: [dunning], migrations })
const mails = mock.method(mailer, 'remind', async () => note('mail'))
const charges = mock.method(payments, 'pay', async () => {
  note('charge')
  return card
})
after(async () => {
  await app.stop()
  for (const each of [mails, charges]) each.mock.restore()
})

async function markOverdue(cents: number, result: typeof card = 'soft'): Promise<void> {
  await app.reset()
  seen.length = 0
  card = result
  await app.sql('worker')`insert into customers values ('ada', 'overdue')`
  await app.workflows.start(dunning, { invoice: 'i1', customer: 'ada', cents })
}

const standing = async () => (await app.sql('worker')`select status from customers`)[0]?.['status']

test('an unpaid invoice gets four reminders and charges, and the customer is suspended', async () => {
  await markOverdue(900)
  await app.advance('3d')
  assert.equal(await standing(), 'overdue')
  await app.advance('2d')
  assert.equal(await standing(), 'restricted')
  await app.advance('25d')

  assert.equal(
    seen.join(', '),
    'mail 5, charge 6, mail 6, charge 9, mail 9, charge 14, mail 14, charge 21',
  )
  assert.equal(await standing(), 'suspended')
})

test('a payment stops the reminders and the charges', async () => {
  await markOverdue(900)
  await app.advance('2d')
  await app.workflows.send(dunning, 'i1', 'paid', {})
  await app.advance('30d')

  assert.deepEqual([seen, await standing()], [['mail 5', 'charge 6', 'mail 6'], 'active'])
})

test('a new card is charged at once', async () => {
  await markOverdue(900, 'paid')
  await app.workflows.send(dunning, 'i1', 'cardUpdated', {})
  await app.advance('30d')

  assert.deepEqual([seen, await standing()], [['mail 5', 'charge 5'], 'active'])
})

test('after a hard decline, a large invoice waits for a review', async () => {
  await markOverdue(100_000, 'hard')
  await app.advance('7d')
  await app.workflows.send(dunning, 'i1', 'forgiven', {})
  await app.settle()

  assert.deepEqual([seen, await standing()], [['mail 5', 'charge 6'], 'active'])
})

test('the workflow has at most 35 lines, including its imports', () => {
  const text = readFileSync(new URL('./dunning.ts', import.meta.url), 'utf8')
  assert.ok(text.trimEnd().split('\n').length <= 35)
})
