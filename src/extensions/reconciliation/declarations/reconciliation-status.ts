/**
 * What metrics and operators see of a reconciliation.
 */

/** The latest result of one reconciliation. */
export interface ReconciliationStatus {
  readonly name: string
  /** How the latest comparison ended, or null if none has. */
  readonly outcome: 'completed' | 'stopped' | 'failed' | null
  /** Why it stopped or failed. */
  readonly detail: string | null
  /** When it ended, in ISO 8601. */
  readonly finishedAt: string | null
  /** The time since a comparison completed, or else since the first attempt. Null before that. */
  readonly ageMs: number | null
  /** The number of records on the larger side. */
  readonly records: number
  /** The differences that may be work in flight. */
  readonly suspected: number
  /** The drift that the latest comparison repaired. */
  readonly repaired: number
  /** The drift that remains. */
  readonly unrepaired: number
  /** The number of successful repairs in all comparisons. */
  readonly repairsTotal: number
  /** True if an operator has requested a comparison that has not finished. */
  readonly isRequested: boolean
}
