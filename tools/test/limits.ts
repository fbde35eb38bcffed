/**
 * Decides how many test processes run at once, and how large each may grow.
 *
 * A process keeps every module that it has loaded. The simulator also keeps its PGlite instances for the next
 * simulation, at 90 MB each plus up to eight snapshots of 20 MB. Only a new process frees that memory.
 */
import { availableParallelism, totalmem } from 'node:os'
import type { Limits } from './pool.ts'

/** The part of its memory budget beyond which a process takes no further file. The rest is for that file. */
const REPLACE_AT = 0.4

/** What a run may use. */
interface Machine {
  readonly cores: number
  readonly availableMb: number
}

/** One process per core, as far as the memory allows `budgetMb` for each, and at least one. */
export function limitsFor(budgetMb: number, machine: Machine = thisMachine()): Limits {
  const fitting = Math.floor(machine.availableMb / budgetMb)
  return {
    concurrency: Math.max(1, Math.min(machine.cores, fitting)),
    replaceAboveMb: budgetMb * REPLACE_AT,
  }
}

function thisMachine(): Machine {
  // On Linux, `availableMemory` respects cgroup limits. On macOS, it omits memory that is only used as a cache.
  const bytes = process.platform === 'darwin' ? totalmem() / 2 : process.availableMemory()
  return { cores: availableParallelism(), availableMb: bytes / 2 ** 20 }
}
