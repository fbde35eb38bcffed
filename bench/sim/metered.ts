/** Runs simulations with databases that record how much time is spent inside PGlite. */
import { openPgliteMemory } from '../../packages/dev/src/pglite/index.ts'
import type { System } from '../../packages/holdfast/src/model/index.ts'
import {
  simulate,
  type SimulateOptions,
  type SimulateOptionsWithEngine,
} from '../../packages/dev/src/sim/index.ts'

/** The real clock, captured before a simulation replaces it. */
const realNowMs = performance.now.bind(performance)
let spentMs = 0

/** Returns the total time spent inside PGlite so far, in seconds. */
export function sqlSeconds(): number {
  return spentMs / 1_000
}

/** Simulates the seeds with metered databases. @throws if an invariant is violated */
export async function simulateMetered(
  subject: System,
  seeds: readonly number[],
  options: SimulateOptions,
): Promise<{ readonly events: number; readonly simulatedMs: number }> {
  const { violations, events, simulatedMs } = await simulate(subject, {
    ...options,
    seeds,
    postgres: openMetered,
  })
  // The benchmark times idle systems and single seeds, in which an operation need not produce a result.
  const first = violations.find(({ kind }) => kind !== 'no-result')
  if (first === undefined) return { events, simulatedMs }
  throw new Error(`seed ${first.seed} is violated: ${first.check}: ${first.detail}`)
}

/** Opens a database whose statements and snapshot restores are timed. Both run synchronously. */
const openMetered: SimulateOptionsWithEngine['postgres'] = async (options) => {
  const database = await openPgliteMemory(options)
  return Object.assign(database, {
    query: metered(database.query.bind(database)),
    script: metered(database.script.bind(database)),
    restore: metered(database.restore.bind(database)),
  })
}

function metered<Args extends unknown[], T>(work: (...args: Args) => T): (...args: Args) => T {
  return (...args) => {
    const startedMs = realNowMs()
    try {
      return work(...args)
    } finally {
      spentMs += realNowMs() - startedMs
    }
  }
}
