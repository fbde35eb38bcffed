import { on, workflow } from 'holdfast'
import { billing, database, Invoice, mail, payments } from './billing.ts'

export const dunning = workflow(billing, database, {
  name: 'dunning',
  input: Invoice,
  id: ({ invoice }) => invoice,
  events: {
    paid: on(billing.paid, ({ invoice }) => invoice),
    cardUpdated: on(billing.cardUpdated, ({ invoice }) => invoice),
    forgiven: on(billing.forgiven, ({ invoice }) => invoice),
  },
  async run(w, { invoice, customer, cents }) {
    const set = (status: string) =>
      w.transaction(status, async ({ tx, emit }) => {
        await tx.query('update customers set status = $2 where id = $1', [customer, status])
        emit.standingChanged({ customer, status })
      })
    for (const [n, timeout] of (['1d', '3d', '5d', '7d'] as const).entries()) {
      await w.step(`remind:${n}`, ({ use }) => use(mail)(customer, `reminder-${n}`))
      const news = await w.wait(`wait:${n}`, ['paid', 'cardUpdated'], { timeout })
      if (news?.type === 'paid') return set('active')
      const result = await w.step(`charge:${n}`, ({ use, idempotencyKey }) =>
        use(payments).pay(invoice, idempotencyKey),
      )
      if (result === 'paid') return set('active')
      if (result === 'hard') break
      if (n === 1) await set('restricted')
    }
    const news =
      cents >= 100_000 && (await w.wait('review', ['paid', 'forgiven'], { timeout: '7d' }))
    return set(news ? 'active' : 'suspended')
  },
})
