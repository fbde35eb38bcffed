/**
 * Decides how many test processes run at once, and how large each may grow.
 *
 * A process keeps every module that it has loaded. The simulator also keeps its PGlite instances for the next
 * simulation, at 90 MB each plus up to eight snapshots of 20 MB. Only a new process frees that memory, but its
 * first simulation takes ten to twenty seconds longer, so a process is kept for as long as the machine has room.
 */
import { availableParallelism, totalmem } from 'node:os'
import type { Limits } from './pool.ts'

/** A process takes a further file if its share of the memory has room for a whole budget, or it uses only this part. */
const REPLACE_AT = 0.4

/** A larger process would save little time, and start child processes slowly. */
const SHARE_MB_MAX = 6_000

/** What a run may use. */
interface Machine {
  readonly cores: number
  readonly availableMb: number
}

/**
 * One process per core, and a second one for jobs that mostly wait, as far as the memory allows `budgetMb` for each.
 * There is at least one.
 */
export function limitsFor(budgetMb: number, machine: Machine = thisMachine()): Limits {
  const { cores, availableMb } = machine
  const processes = Math.max(1, Math.min(2 * cores, Math.floor(availableMb / budgetMb)))
  const concurrency = Math.min(cores, processes)
  const shareMb = Math.max(budgetMb, Math.min(availableMb / processes, SHARE_MB_MAX))
  return {
    concurrency,
    waitingConcurrency: processes - concurrency,
    replaceAboveMb: Math.max(shareMb - budgetMb, shareMb * REPLACE_AT),
  }
}

function thisMachine(): Machine {
  // On Linux, `availableMemory` respects cgroup limits. On macOS, it omits memory that is only used as a cache.
  const bytes = process.platform === 'darwin' ? totalmem() / 2 : process.availableMemory()
  return { cores: availableParallelism(), availableMb: bytes / 2 ** 20 }
}
