/**
 * Lets Ctrl-C stop a simulation early. The finished seeds are still reported.
 *
 * The exit code is then nonzero, so that `holdfast sim && deploy` does not deploy after a partial
 * run.
 */
import { INTERRUPTED, onSignal } from '../signals.ts'

/**
 * Runs `work`, which must return soon after `stop` aborts. Ctrl-C sets exit code 130, which the
 * caller may override.
 */
export async function runInterruptibly<T>(work: (stop: AbortController) => Promise<T>): Promise<T> {
  const stop = new AbortController()
  const stopListening = onSignal(['SIGINT'], () => {
    process.exitCode = INTERRUPTED
    stop.abort()
  })
  try {
    return await work(stop)
  } finally {
    stopListening()
  }
}
