/**
 * Routes uncaught exceptions and unhandled rejections to the simulated process in which they
 * occurred.
 *
 * Node.js has one set of listeners for the whole host process, so the simulator replaces them while
 * it runs. An error in a simulated process crashes that incarnation. Any other error goes to the
 * original listeners.
 */
import { mainRealm } from 'holdfast/internal'
import { currentExecutionContext } from '../../kernel/current-process.ts'

const EVENTS = ['unhandledRejection', 'uncaughtException'] as const

/** Replaces the listeners and returns a function that restores them. */
export function installUnhandledErrorListeners(): () => void {
  // Under Jest, the global `process` is a copy that receives no events.
  const { process } = mainRealm()
  const restores = EVENTS.map((event) => {
    // The cast is safe: listeners for both events take the error first, and all arguments are
    // forwarded.
    const originals = process.listeners(event as 'uncaughtException')
    const listener = (error: Error, ...rest: unknown[]): void => {
      const actor = currentExecutionContext()
      if (actor !== undefined) return actor.onUncaughtError(error, event)
      if (originals.length === 0) throw error
      for (const each of originals) Reflect.apply(each, process, [error, ...rest])
    }
    process.removeAllListeners(event)
    process.on(event as 'uncaughtException', listener)
    return () => {
      process.removeListener(event, listener)
      for (const each of originals) process.on(event as 'uncaughtException', each)
    }
  })
  return () => {
    for (const restore of restores) restore()
  }
}
