/**
 * Lets any number of callers share one request to a server, without giving any of them a result that
 * was requested before it asked.
 */

/** Returns a function that runs `request`. At most one run is in progress, and one is queued. */
export function coalesce<T>(request: () => Promise<T>): () => Promise<T> {
  let running: Promise<T> | undefined
  let queued: Promise<T> | undefined
  const start = (): Promise<T> => {
    queued = undefined
    running = request().finally(() => {
      running = undefined
    })
    return running
  }
  return () => queued ?? (running === undefined ? start() : (queued = running.then(start, start)))
}
