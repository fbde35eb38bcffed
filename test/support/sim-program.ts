/**
 * Runs a small program in the simulator, to see what it responds.
 */
import assert from 'node:assert/strict'
import { system } from 'holdfast/services'
import { type Program, simulate, type SimulationResult } from 'holdfast-dev/sim'

/** Sends `GET /` to the program, with no faults, and returns the result and the JSON response. */
export async function runOnce(
  app: Program,
): Promise<SimulationResult & { readonly body: unknown }> {
  let body: unknown
  const result = await simulate(system('plain', { services: [] }), {
    programs: { app },
    seeds: 1,
    faults: [],
    workload: async (w) => (body = (await w.request('app', { path: '/' })).json()),
  })
  return { ...result, body }
}

/** Returns the JSON response. A second run must give the same response and the same trace. */
export async function ask(app: Program): Promise<unknown> {
  const [first, second] = [await runOnce(app), await runOnce(app)]
  assert.deepEqual(first.violations, [])
  assert.deepEqual([second.body, second.traceHash], [first.body, first.traceHash])
  return first.body
}
