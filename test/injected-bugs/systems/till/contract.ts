/**
 * The contract of a cash register. Each operation exposes a different kind of framework bug.
 */
import { event } from 'holdfast'
import { command, contract } from 'holdfast/services'
import { z } from 'zod'

const Deposit = z.object({
  id: z.string(),
  account: z.enum(['ada', 'ben']),
  cents: z.int().positive(),
})

export const till = contract('till', {
  deposit: command({
    input: Deposit,
    output: z.object({ id: z.string(), number: z.int() }),
    idempotencyKey: (deposit) => deposit.id,
  }),

  /** Writes before it checks the balance, so a refusal must roll back the writes. */
  withdraw: command({
    input: Deposit,
    output: z.object({ id: z.string() }),
    refuses: { tooPoor: z.object({}) },
    idempotencyKey: (withdrawal) => withdrawal.id,
  }),

  /**
   * Has no idempotency key, so it may be retried only if the previous attempt definitely had no
   * effect.
   */
  tick: command({ input: z.object({}), http: { route: 'POST /tick' } }),

  deposited: event({
    payload: z.object({ account: z.string(), number: z.int() }),
    orderingKey: (deposit) => deposit.account,
  }),
})

export const audit = contract('audit', {})
