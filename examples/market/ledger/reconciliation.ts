/**
 * Compares the ledger's settlements with the provider's statement.
 *
 * A missing settlement is booked. A wrong amount, or a settlement that the provider does not know,
 * is only reported, because a person must decide which side is right.
 */
import { edge, type EdgeOperation } from 'holdfast/services'
import { pagedRecords, reconcile, repairWith } from 'holdfast/reconciliation'
import type { provider } from '../provider/contract.ts'
import { ledger } from './contract.ts'

/** A reconciliation reads and repairs only through edges, even in its own service. */
export const selfEdge = edge(ledger, {
  only: ['settlementRecords', 'bookSettlement'],
  preset: 'background',
})

/** Declares the comparison with the statement that `statement` returns. */
export function reconcileSettlements(statement: EdgeOperation<typeof provider.statement>) {
  return reconcile('settlements', {
    expected: pagedRecords(statement, {
      first: () => ({ after: 0 }),
      next: ({ lines, next }) => (lines.length === 0 ? undefined : { after: next }),
      records: ({ lines }) => lines.map((line) => ({ key: line.orderId, value: `${line.cents}` })),
    }),
    actual: selfEdge.settlementRecords,
    every: '5m',
    grace: '1m',
    repairs: [
      repairWith(selfEdge.bookSettlement, (difference) =>
        difference.kind === 'missing'
          ? { orderId: difference.key, cents: Number(difference.expected) }
          : undefined,
      ),
    ],
  })
}
