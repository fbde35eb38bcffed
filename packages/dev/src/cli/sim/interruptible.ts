/**
 * Work that Ctrl-C ends early: what was finished is told, and the exit code says that it was not all.
 *
 * `holdfast sim && deploy` must not deploy because somebody lost patience with the first half.
 */
import { INTERRUPTED, onWish } from '../signals.ts'

/** Runs `work`, which is to end once `stop` aborts. Whoever finds something worse sets another exit code later. */
export async function interruptible<T>(work: (stop: AbortController) => Promise<T>): Promise<T> {
  const stop = new AbortController()
  const stopListening = onWish(['SIGINT'], () => {
    process.exitCode = INTERRUPTED
    stop.abort()
  })
  try {
    return await work(stop)
  } finally {
    stopListening()
  }
}
