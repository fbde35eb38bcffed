/** The sequential specification of the bank, for the linearizability checker. */
import type { Model } from '../support/histories/model.ts'
import type { z } from 'zod'
import type { Transfer } from '../../examples/bank/contract.ts'

/** The cents in each account. */
export type Balances = Readonly<Record<string, number>>

/** A transfer, or the final read of all balances. */
export type TransferInput = z.infer<typeof Transfer> | 'read'

/** The outcome of a transfer, or the balances that were read. */
export type TransferOutput = 'ok' | 'refused' | Balances

const identity = (balances: Balances): string =>
  `ada ${balances['ada']}, ben ${balances['ben']}, cleo ${balances['cleo']}`

/** A transfer is refused exactly if its source has too little money. */
export const bankModel: Model<Balances, TransferInput, TransferOutput> = {
  initial: { ada: 1_000, ben: 1_000, cleo: 1_000 },
  step(state, { input, completion }) {
    const output = completion?.output
    if (input === 'read')
      return typeof output === 'object' && identity(output) === identity(state) ? state : undefined
    const { source, target, cents } = input
    const remaining = (state[source] ?? 0) - cents
    if (remaining < 0) return output === 'ok' ? undefined : state
    if (output === 'refused') return undefined
    return { ...state, [source]: remaining, [target]: (state[target] ?? 0) + cents }
  },
  identity,
  observes: ({ input, completion }) => input === 'read' || completion?.output === 'refused',
  describe: ({ input, completion }) =>
    `${JSON.stringify(input)} → ${JSON.stringify(completion?.output ?? '?')}`,
}
