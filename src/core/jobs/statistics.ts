/**
 * What a worker counts about its attempts. `operate/overview/recorder.ts` stores the counts for the console's charts.
 */

/** Receives the starts and the outcomes of attempts. */
export interface AttemptStatistics {
  /** Notes that a job or a run has got a slot. */
  countStart(
    claimed: { readonly name: string; readonly waitedMs: number; readonly enqueuedAtMs: number },
    isFirst: boolean,
  ): void
  count(name: string, counter: 'completed' | 'rejected' | 'failed' | 'errors', ms?: number): void
}
