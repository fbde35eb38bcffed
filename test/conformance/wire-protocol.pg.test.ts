/**
 * Tests that drivers get the same results from the simulator's wire protocol server as from
 * PostgreSQL.
 */
import assert from 'node:assert/strict'
import { before, describe, test } from 'node:test'
import { system } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { freshPostgresUrl } from '../support/databases.ts'
import { CASE_NAMES, runScript } from './wire-protocol/script.ts'

async function runInSimulator(): Promise<string> {
  let text = ''
  const { violations } = await simulate(system('wire', { services: [] }), {
    programs: { one: { entry: new URL('wire-protocol/program.ts', import.meta.url) } },
    seeds: [1],
    faults: [],
    workload: async (w) => {
      text = (await w.request('one', { path: '/', deadline: '30s' })).text
    },
  })
  assert.deepEqual(violations, [])
  return text
}

describe('the simulated server responds as PostgreSQL does', () => {
  let real: Readonly<Record<string, unknown>> = {}
  let simulated: Readonly<Record<string, unknown>> = {}

  before(async () => {
    real = JSON.parse(await runScript(await freshPostgresUrl()))
    simulated = JSON.parse(await runInSimulator())
  })

  for (const name of CASE_NAMES) {
    test(name, () => {
      assert.notEqual(real[name], undefined)
      assert.deepEqual(simulated[name], real[name])
    })
  }
})
