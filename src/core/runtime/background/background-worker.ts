/**
 * The lifecycle of work that a service does without a request, such as running jobs or leaders.
 */

/** A component that the host starts after the migrations and stops before closing the database. */
export interface BackgroundWorker {
  /**
   * Checks that this release can run on the stored data. It is called before any worker starts, and
   * an error prevents the service from starting.
   */
  verify?(): Promise<void>
  /** Starts the work in the background. */
  start(): void
  /** Resolves within a bounded time, after the work has ended. It may be called before `start`. */
  stop(): Promise<void>
}

/** Starts and stops several workers together. */
export function combineWorkers(
  workers: readonly Omit<BackgroundWorker, 'verify'>[],
): BackgroundWorker {
  return {
    start() {
      for (const worker of workers) worker.start()
    },
    async stop() {
      await Promise.all(workers.map((worker) => worker.stop()))
    },
  }
}
