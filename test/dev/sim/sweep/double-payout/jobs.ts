import { dependency, workflow } from 'holdfast'
import { z } from 'zod'

export const bank = dependency('bank', () => ({
  async pay(_id: string, _key: string): Promise<void> {},
}))
export const payout = workflow({
  name: 'payout',
  input: z.object({ id: z.uuid() }),
  id: ({ id }) => id,
  async run(w, { id }) {
    // The bug: each attempt has a new key, so a crash pays twice.
    await w.step('pay', ({ use }) => use(bank).pay(id, crypto.randomUUID()), { pivot: true })
    await w.transaction(
      'record',
      async ({ tx }) => void (await tx.query('insert into payouts values ($1)', [id])),
    )
  },
})
