/**
 * The vendors that the dunning workflow calls.
 */

/** Stands for the SDK of a mail provider. */
export const mailer = {
  remind: async (_customer: string, _n: number, _idempotencyKey: string) => {},
}

/** After a `soft` decline another charge can succeed, and after a `hard` one it cannot. */
export const payments = {
  pay: async (_invoice: string, _idempotencyKey: string): Promise<'paid' | 'soft' | 'hard'> =>
    'soft',
}
