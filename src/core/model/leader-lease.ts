/**
 * The lease of a leader, with which a transaction can be fenced (`core/db/leases/fence.ts`).
 */

/** The lease of one term of leadership. */
export interface LeaderLease {
  /** The name of the leader. */
  readonly name: string
  /**
   * The fencing token, which is higher than that of every earlier term. It can exceed 2^53, so send
   * it as `String(lease.token)`.
   */
  readonly token: bigint
  /** A random ID of the term. */
  readonly holder: string
  /** How long the lease lasts without renewal, in ms. */
  readonly ttlMs: number
}
