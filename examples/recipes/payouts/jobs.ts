/**
 * A batch of payouts, of which some are paid and others are declined. Each child moves one seller's money, so a
 * declined payment refunds only that seller. `worker.ts` runs the batch.
 */
import { job, StepFailed, workflow } from 'holdfast'
import { z } from 'zod'

const Payout = z.object({ id: z.string(), seller: z.string(), cents: z.int().positive() })

/** Stands for the SDK of a bank that keeps idempotency keys for a day. */
export const bank = {
  pay: async (_payout: z.infer<typeof Payout>, _idempotencyKey: string) => ({ isPaid: true }),
}

/** Stands for the SDK of a mail provider. */
export const mailer = { sendBalance: async (_seller: string, _idempotencyKey: string) => {} }

/** `trigger.sql` enqueues it. */
export const sendBalance = job({
  name: 'send-balance',
  input: z.string(),
  run: ({ input: seller, idempotencyKey }) => mailer.sendBalance(seller, idempotencyKey),
})

const ADD = 'update balances set cents = cents + $2 where seller = $1'

export const payout = workflow({
  name: 'payout',
  input: Payout,
  id: ({ id }) => id,
  async run(w, input) {
    await w.transaction('debit', ({ tx }) => tx.defer(ADD, [input.seller, -input.cents]), {
      compensate: ({ tx }) => tx.defer(ADD, [input.seller, input.cents]),
    })
    await w.step(
      'pay',
      async ({ idempotencyKey }) => {
        if (!(await bank.pay(input, idempotencyKey)).isPaid) w.abort('declined', { final: true })
      },
      { pivot: true },
    )
  },
})

export const batch = workflow({
  name: 'batch',
  input: z.object({ id: z.string(), payouts: z.array(Payout).max(500) }),
  id: ({ id }) => id,
  async run(w, { payouts }) {
    const results = await Promise.allSettled(
      payouts.map((each) => w.child(`pay:${each.id}`, payout, each)),
    )
    return results.map((each) => {
      if (each.status === 'fulfilled') return 'paid'
      if (each.reason instanceof StepFailed) return each.reason.code
      throw each.reason
    })
  },
})
