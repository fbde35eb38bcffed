/**
 * What metrics and operators see of a projection.
 */

/** The state of one version of a projection. */
export interface ProjectionStatus {
  readonly name: string
  readonly version: number
  readonly mode: 'async' | 'inline'
  /**
   * `new`: no instance has started with it. `clearing`: a rebuild is deleting its rows. `building`:
   * it is applying the history. `failing`: it has stopped at an event, or has parked streams.
   * `undeclared`: this release does not declare it, but its tables may still have rows.
   */
  readonly status: 'new' | 'clearing' | 'building' | 'live' | 'failing' | 'undeclared'
  /** True if this release's handlers read this version. */
  readonly isServing: boolean
  /** An estimate of the part of the history that has been applied, from 0 to 1. */
  readonly progress: number
  /** The committed events that it has not applied. From 10,000 on, this is a lower bound. */
  readonly pending: number
  /** The age of the oldest pending event, or 0 if there is none. */
  readonly lagMs: number
  /** The number of failed attempts to apply the next event. */
  readonly attempts: number
  /** The streams that it has set aside. The other fields include their events and the oldest one's error. */
  readonly parkedStreams: number
  readonly lastError: string | null
}
