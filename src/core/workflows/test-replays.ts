/**
 * Says when the development tools replace a running function with a replay, to find out whether it is deterministic.
 */
import { devHooks } from '../base/world/dev-hooks.ts'
import type { Journal } from './journal.ts'

/** A replay after every step would cost the square of the steps, so a longer run gets fewer. */
const EACH_STEP_MAX = 256

/** True while the function is replayed after each outcome and each wait. */
export function replaysEachStep({ stepCount }: Journal): boolean {
  return devHooks.replaysEachStep?.() === true && stepCount <= EACH_STEP_MAX
}

/** True if it is replayed after its latest outcome. A long run is, each time that they have doubled, and at its end. */
export function replaysNow(journal: Journal, hasEnded: boolean): boolean {
  if (devHooks.replaysEachStep?.() !== true) return false
  return replaysEachStep(journal) || hasEnded || Number.isInteger(Math.log2(journal.lastOrder))
}
