/**
 * Decides how many test processes run at once, and how large each may grow.
 *
 * A process keeps every module that it has loaded. The simulator also keeps its PGlite instances for the next
 * simulation, at 90 MB each plus up to twelve snapshots of 20 MB. Only a new process frees that memory, but its
 * first simulation takes ten to twenty seconds longer, so a process is kept for as long as the machine has room.
 */
import { availableParallelism, totalmem } from 'node:os'
import type { Limits } from './pool.ts'
import type { Suite } from './suites.ts'

/** The memory for one process. Simulations keep several PGlite instances, and integration tests start servers. */
const BUDGET_MB = { fast: 1_000, slow: 2_000, integration: 2_000 }

/** Integration tests wait for servers about half of the time. */
const PROCESSES_PER_CORE = { fast: 1, slow: 1, integration: 2 }

/** A process takes a further file if its share of the memory has room for a whole budget, or it uses only this part. */
const REPLACE_AT = 0.4

/** A larger process would save little time, and start child processes slowly. */
const SHARE_MB_MAX = 6_000

/** What a run may use. */
interface Machine {
  readonly cores: number
  readonly availableMb: number
}

/** A fixed number of processes for each core, as far as the memory allows. There is at least one. */
export function limitsFor(suite: Suite, { cores, availableMb }: Machine = thisMachine()): Limits {
  const budgetMb = BUDGET_MB[suite]
  const wanted = PROCESSES_PER_CORE[suite] * cores
  const processes = Math.max(1, Math.min(wanted, Math.floor(availableMb / budgetMb)))
  const shareMb = Math.max(budgetMb, Math.min(availableMb / processes, SHARE_MB_MAX))
  return { processes, replaceAboveMb: Math.max(shareMb - budgetMb, shareMb * REPLACE_AT) }
}

function thisMachine(): Machine {
  // On Linux, `availableMemory` respects cgroup limits. On macOS, it omits memory that is only used as a cache.
  const bytes = process.platform === 'darwin' ? totalmem() / 2 : process.availableMemory()
  return { cores: availableParallelism(), availableMb: bytes / 2 ** 20 }
}
