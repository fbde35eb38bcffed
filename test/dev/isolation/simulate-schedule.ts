/** Runs a schedule in the simulator, and judges what PGlite made of one. */
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import { system } from 'holdfast/services'
import { simulate, type SimulationResult } from 'holdfast-dev/sim'
import type { Outcome, Schedule } from './schedule.ts'

const EMPTY = system('schedule', { services: [] })

/** An outcome, with what the simulator reported about the run. */
export type SimulatedOutcome = Outcome & Pick<SimulationResult, 'engineLimits' | 'traceHash'>

/** Runs the schedule on a new database. */
export async function simulateSchedule(
  database: 'pglite' | 'postgres',
  schedule: Schedule,
): Promise<SimulatedOutcome> {
  let outcome: unknown
  const { violations, unconfirmed, engineLimits, traceHash } = await simulate(EMPTY, {
    database,
    programs: { app: { entry: new URL('./program.ts', import.meta.url) } },
    seeds: 1,
    faults: [],
    workload: async (w) => {
      const body = { ...schedule, teardown: undefined }
      outcome = (
        await w.request('app', { method: 'POST', path: '/', body, deadline: '50s' })
      ).json()
    },
  })
  assert.deepEqual([...violations, ...unconfirmed], [])
  return { ...(outcome as Outcome), engineLimits, traceHash }
}

/**
 * Judges an outcome on PGlite. It is `reachable` if PostgreSQL gives the same results when the steps
 * start in the order in which they ended on PGlite, and `declared` if the run was marked as unreliable.
 */
export async function judgePglite(
  schedule: Schedule,
  actual: SimulatedOutcome,
  runOnPostgres: (schedule: Schedule) => Promise<Outcome>,
): Promise<'same' | 'reachable' | 'declared' | 'impossible'> {
  if (isDeepStrictEqual(actual.results, (await runOnPostgres(schedule)).results)) return 'same'
  if (actual.engineLimits.some(({ isUnreliable }) => isUnreliable)) return 'declared'
  const steps = actual.order.flatMap((index) => schedule.steps[index] ?? [])
  const { results } = await runOnPostgres({ ...schedule, steps })
  return isDeepStrictEqual(
    results,
    actual.order.map((index) => actual.results[index]),
  )
    ? 'reachable'
    : 'impossible'
}
