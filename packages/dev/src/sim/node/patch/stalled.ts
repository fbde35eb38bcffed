/**
 * Identifies the simulated process that is blocking the event loop. The watchdog calls it while
 * that code is paused.
 */
import { findUserLocation } from 'holdfast/internal'
import { currentExecutionContext } from '../../kernel/current-process.ts'
import { Incarnation } from '../../kernel/process.ts'

/** A simulated process that does not yield to the event loop. */
export interface StalledProcess {
  /** The name of the incarnation, such as `orders#2`. */
  readonly processName: string
  readonly seed: number
  /** The source location, such as `orders/app.ts:31`. */
  readonly location: string
}

/**
 * Returns the running process and its location in the given stack. Returns `undefined` if the stack
 * has no user code, which means that the simulator is starting a database or executing a statement.
 */
export function findStalledProcess(stack: string): StalledProcess | undefined {
  const actor = currentExecutionContext()
  if (!(actor instanceof Incarnation)) return undefined
  const location = findUserLocation(stack)
  return location === undefined
    ? undefined
    : { processName: actor.name, seed: actor.seed, location }
}
