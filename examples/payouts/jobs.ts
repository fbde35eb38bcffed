import { and, eq, gte, sql } from 'drizzle-orm'
import { event, events, job, schedule, subscribe, type TransactionOf, workflow } from 'holdfast'
import { z } from 'zod'
import { accounts, db, payouts } from './db.ts'

type Tx = TransactionOf<typeof db>

/** The vendor acts once per key, so a retry after a lost response is safe. */
async function callVendor(path: string, body: object, key: string, signal: AbortSignal) {
  const response = await fetch(new URL(path, process.env['VENDOR_URL']), {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'idempotency-key': key },
    body: JSON.stringify(body),
    signal,
  })
  await response.body?.cancel()
  if (response.ok) return 'accepted'
  if (response.status === 402) return 'declined'
  throw new Error(`The vendor responded to ${path} with ${response.status}.`)
}

/** Returns false, and changes nothing, if the balance would become negative. */
async function addToBalance(tx: Tx, account: string, cents: number) {
  const { rowCount } = await tx
    .update(accounts)
    .set({ balance: sql`${accounts.balance} + ${cents}` })
    .where(and(eq(accounts.id, account), gte(accounts.balance, -cents)))
  return rowCount === 1
}

async function updatePayout(tx: Tx, id: string, values: Partial<typeof payouts.$inferSelect>) {
  const [row] = await tx.update(payouts).set(values).where(eq(payouts.id, id)).returning()
  return row
}

const { ended } = events('payouts', {
  ended: event({ payload: z.object({ id: z.uuid(), account: z.string(), outcome: z.string() }) }),
})

export const payout = workflow({
  name: 'payout',
  db,
  input: z.object({ id: z.uuid(), account: z.string(), iban: z.string(), cents: z.int() }),
  id: ({ id }) => id,
  events: { approved: z.object({}) },
  async run(w, { id, account, iban, cents }) {
    await w.transaction(
      'reserve',
      async ({ tx }) => {
        if (!(await addToBalance(tx, account, -cents))) w.abort('insufficient_funds')
      },
      { compensate: ({ tx }) => addToBalance(tx, account, cents) },
    )

    const needsApproval = cents > 100_000
    if (needsApproval) await w.wait('approval', 'approved', { timeout: '3d' })
    // An approval can race with the timeout, so the row decides. Only a pending row accepts one.
    const row = await w.transaction('close-approval', ({ tx }) =>
      updatePayout(tx, id, { status: 'processing' }),
    )
    if (needsApproval && !row?.approvedBy) w.abort('not_approved')

    // An error here may hide a transfer, so a pivot is never refunded unless the vendor declines.
    await w.step(
      'pay',
      async ({ idempotencyKey, signal }) => {
        const answer = await callVendor('/transfers', { iban, cents }, idempotencyKey, signal)
        if (answer === 'declined') w.abort('declined', { final: true })
      },
      { pivot: true, timeout: '10s' },
    )

    await w.transaction('finish', async ({ tx, emit }) => {
      await updatePayout(tx, id, { status: 'paid', reason: null })
      emit(ended, { id, account, outcome: 'paid' })
    })
  },
  async onCompensated({ tx, emit, input: { id, account }, failure }) {
    const reason = failure.code ?? failure.reason
    await updatePayout(tx, id, { status: 'failed', reason })
    emit(ended, { id, account, outcome: reason })
  },
})

export const sendMail = job({
  name: 'sendMail',
  input: z.object({ to: z.string(), text: z.string() }),
  timeout: '10s',
  async run({ input, idempotencyKey, signal, fail }) {
    const answer = await callVendor('/mails', input, idempotencyKey, signal)
    return answer === 'declined' ? fail('The vendor declined the mail.') : undefined
  },
})

export const notifyOwner = subscribe(
  ended,
  async ({ event: { id, account, outcome }, jobs }) => {
    await jobs.enqueue(sendMail, { to: account, text: `Payout ${id}: ${outcome}` })
  },
  { subscriber: 'mail' },
)

export const remindApprovers = schedule({
  name: 'remindApprovers',
  db,
  cron: '0 9 * * *',
  missed: 'latest',
  async run({ tx, jobs }) {
    const count = await tx.$count(payouts, eq(payouts.status, 'pending'))
    if (count > 0) await jobs.enqueue(sendMail, { to: 'approvers', text: `Pending: ${count}` })
  },
})

export const work = {
  workflows: [payout],
  jobs: [sendMail],
  subscriptions: [notifyOwner],
  schedules: [remindApprovers],
}
