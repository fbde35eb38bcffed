/**
 * The floor of a simulation with databases: the time that passes within PGlite.
 *
 * Intuition: if simulator, framework and handlers cost nothing at all, their statements would still have to be run and
 * their databases set back. A goal that this floor misses is not reached by making our own code faster.
 */
import { openPgliteMemory } from '#adapters'
import type { System } from '#model'
import { simulate, type SimulateOptions, type SimulateWith } from '#sim'

/** Taken before a simulation replaces it. */
const stopwatchMs = performance.now.bind(performance)
let spentMs = 0

/** How long all metered databases have worked so far, in seconds. */
export function sqlSeconds(): number {
  return spentMs / 1_000
}

/** Simulates with metered databases. A violation ends the bench. */
export async function flawless(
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

/** Opens a database whose statements and restores are timed. Both are done when they return. */
const openMetered: SimulateWith['postgres'] = async (opening) => {
  const database = await openPgliteMemory(opening)
  return Object.assign(database, {
    query: metered(database.query.bind(database)),
    script: metered(database.script.bind(database)),
    restore: metered(database.restore.bind(database)),
  })
}

function metered<Args extends unknown[], T>(work: (...args: Args) => T): (...args: Args) => T {
  return (...args) => {
    const startedMs = stopwatchMs()
    try {
      return work(...args)
    } finally {
      spentMs += stopwatchMs() - startedMs
    }
  }
}
