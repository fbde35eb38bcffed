/**
 * Splits the script that begins a transaction on a bucket into its statements.
 *
 * A script that contains a query keeps the backend until its transaction ends, so the transactions
 * of a sharded service would never overlap. The parts still travel in one round trip.
 */
import { hasTag } from './classify-statement.ts'
import type { Query } from './transaction-state.ts'

/** The fence is the first query of the script. */
const FENCED_BEGIN = /^(begin\b[^']*?); (select [^;]*)(?:; (.*))?$/s

/** Returns the parts of a fenced BEGIN script. Any other query is returned as it is. */
export function splitFence(query: Query): readonly Query[] {
  const isFenced = query.params === undefined && hasTag(query.text, 'enter-bucket')
  const parts = isFenced ? FENCED_BEGIN.exec(query.text) : null
  if (parts === null) return [query]
  return parts
    .slice(1)
    .filter((text) => text !== undefined)
    .map((text) => ({ ...query, text }))
}
