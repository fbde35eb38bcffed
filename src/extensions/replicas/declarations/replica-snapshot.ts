/**
 * What a snapshot of a service says about one of its replicas.
 */

/** The state of a replica, as one instance sees it. */
export interface ReplicaSnapshot {
  /** Such as `10.0.0.7:5432/shop`. */
  readonly name: string
  /**
   * `behind` means that it lags by more than a minute, or has not replayed a heartbeat that this
   * instance wrote on the primary's current timeline. `mismatch` means that it is not a replica of
   * the service's database.
   */
  readonly state: 'ready' | 'behind' | 'unreachable' | 'mismatch'
  /** How long the oldest heartbeat that it lacks has been waiting. Unset if that is not known. */
  readonly lagMs?: number
  /** The WAL that it has not replayed. Unset if that is not known. */
  readonly lagBytes?: number
  /** What is wrong, or what limits its use. */
  readonly detail?: string
}
