/**
 * What each phase of a run receives.
 */
import type { Assembly } from '../assembly.ts'
import type { Recovery } from '../recovery/recovery.ts'
import type { RunLoop } from '../run-loop.ts'
import type { RunningWorkload } from '../running-workload.ts'

/** The parts of one run, and the state that outlasts a phase. */
export interface PhaseContext {
  readonly assembly: Assembly
  readonly loop: RunLoop
  readonly workload: RunningWorkload
  readonly recovery: Recovery
}
