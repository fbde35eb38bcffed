/**
 * Scenarios in which clients send SQL to a program that runs it.
 */
import type { TestContext } from 'node:test'
import { system, type System } from 'holdfast/services'
import type { Check, Scenario } from 'holdfast-dev/sim'
import { project } from './sim-project.ts'

/** A system that has only the scenario's programs. */
export const noServices: System = system('statements', { services: [] })

/** Each of `clients` clients sends the statements that `statementsOf` returns for it. No fault is injected. */
export async function statementScenario(
  t: TestContext,
  schema: string,
  clients: number,
  statementsOf: (client: number) => readonly (string | number)[],
): Promise<Scenario> {
  const files = await project(t, { 'schema.sql': schema })
  const entry = new URL('../dev/sim/programs/statements.ts', import.meta.url)
  return {
    programs: { app: { entry, schema: files.url('schema.sql') } },
    faults: [],
    workload: (w) =>
      w.concurrently(clients, (n) =>
        w.request('app', { method: 'POST', path: '/', body: statementsOf(n) }),
      ),
  }
}

/** Returns a check that fails if the query returns a row. */
export function noRows(query: string): Check {
  return async ({ sql }) => (await sql('app', query)).length === 0
}
