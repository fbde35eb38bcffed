/**
 * The simulated database returns rows as arrays on request, which Drizzle depends on.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, service, sql, system } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { isPipelined } from '../../../packages/dev/src/sim/database/server-parameters.ts'
import { project } from '../../support/sim-project.ts'

const SEEDS = [1, 2, 3, 4, 5, 6]

test('rows are arrays on request, with and without pipelining', async (t) => {
  const folder = await project(t, { 'migrations/0001_init.sql': 'select' })
  const rows = contract('inventory', { read: command({ input: z.object({}), output: z.string() }) })
  const reader = service(rows, sql({ migrations: folder.url('migrations/') }), {
    handlers: {
      read: async ({ tx }) => JSON.stringify((await tx.query(`select 'a'`, [], 'array')).rows),
    },
  })
  const results = new Set<string>()

  await simulate(system('rows', { services: [reader] }), {
    seeds: SEEDS.length,
    faults: [],
    workload: async (w) => results.add(await w.client(rows).read({})),
  })

  assert.equal(new Set(SEEDS.map((seed) => isPipelined(seed, 'inventory'))).size, 2)
  assert.deepEqual([...results], ['[["a"]]'])
})
