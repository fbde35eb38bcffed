/** Limits what work costs, in counts that do not depend on the machine. `measure.ts` has the workload. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { COMPILE_CACHE, SOURCE_NODE_FLAGS } from '../../support/node-options.ts'
import { startPostgres } from '../../support/postgres-server.ts'
import type { Cost, Kind } from './measure.ts'

/**
 * The most that it may cost to add 200 items and run them. Raising a budget needs a reason in the commit message.
 *
 * `statements` includes those in database functions, `buffers` are shared blocks that were hit or read, and `kilobytes`
 * are allocated on the JavaScript heap. A new major version of PostgreSQL or Node.js can change the last two.
 */
const BUDGETS: Record<Kind, Cost> = {
  job: { roundTrips: 15, statements: 186, buffers: 7730, kilobytes: 7450 },
  exactlyOnceJob: { roundTrips: 476, statements: 1470, buffers: 8530, kilobytes: 26700 },
  step: { roundTrips: 49, statements: 180, buffers: 3300, kilobytes: 18600 },
  event: { roundTrips: 431, statements: 663, buffers: 3760, kilobytes: 26100 },
}

/** Round trips and statements are exact. Random IDs make the other counts vary by up to 4%. */
const HEADROOM = 1.06

/** A budget with more room than this would hide a regression. */
const HEADROOM_MAX = 1.18

const NODE_FLAGS = [
  ...SOURCE_NODE_FLAGS,
  // Optimized code allocates less, and becomes ready at a time that depends on the machine.
  '--no-opt',
  '--no-maglev',
  '--no-flush-bytecode',
  // No garbage is collected during a measurement.
  '--expose-gc',
  '--min-semi-space-size=128',
  '--max-semi-space-size=128',
]

test('jobs, steps and events stay within their budgets, and no budget is too loose', async (t) => {
  // On a shared server, the transactions of other tests would delay the pruning of old row versions.
  const server = await startPostgres([
    'shared_preload_libraries=pg_stat_statements',
    'pg_stat_statements.track=all',
    'autovacuum=off',
  ])
  t.after(() => server.stop())
  const { stdout } = await promisify(execFile)(
    process.execPath,
    [...NODE_FLAGS, join(import.meta.dirname, 'measure.ts')],
    { env: { ...COMPILE_CACHE, DATABASE_URL: server.url }, timeout: 180_000 },
  )
  const costs: Record<string, Record<string, number>> = JSON.parse(stdout)

  const problems = Object.entries(BUDGETS).flatMap(([kind, budgets]) =>
    Object.entries(budgets).flatMap(([name, budget]) => {
      const count = costs[kind]?.[name] ?? assert.fail(stdout)
      if (count > budget) return `${kind}.${name} is ${count}, over its budget of ${budget}.`
      if (budget > count * HEADROOM_MAX)
        return `${kind}.${name} is only ${count}. Lower its budget.`
      return []
    }),
  )
  const format = (factor: number): string[] =>
    Object.entries(costs).map(([kind, cost]) => {
      const counts = Object.entries(cost).map(([name, n]) => `${name}: ${Math.round(n * factor)}`)
      return `  ${kind}: { ${counts.join(', ')} },`
    })
  assert.ok(
    problems.length === 0,
    [...problems, 'Measured:', ...format(1), 'Budgets that would fit:', ...format(HEADROOM)].join(
      '\n',
    ),
  )
})
