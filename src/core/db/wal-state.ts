/**
 * The port through which replica routing reads where a server is in the write-ahead log (WAL).
 */

/** What a server reports about its WAL. An LSN is a byte offset. */
export interface WalState {
  /** The system identifier in decimal. A primary and its replicas have the same. */
  readonly cluster: string
  /** Changes whenever the server restarts, and differs between servers. */
  readonly incarnation: string
  readonly isReplica: boolean
  /**
   * The timeline that a primary writes, or that a replica is receiving. Each promotion starts a
   * higher one. It is `undefined` if a replica is disconnected or does not tell.
   */
  readonly timeline: number | undefined
  /** Every commit up to this position is visible to a snapshot that is taken later. */
  readonly lsn: bigint
  /** True if a replica may already show a part of the record that follows `lsn`. */
  readonly isReplaying: boolean
  /** On a promoted primary: where it left the previous timeline, if it still knows. */
  readonly promotedAtLsn: bigint | undefined
}
