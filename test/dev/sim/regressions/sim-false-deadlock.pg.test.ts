/**
 * PGlite has to fail a transaction that it cannot resume. That error is never reported as a violation.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { type Scenario, simulate } from 'holdfast-dev/sim'
import { selectSimulatorPrograms } from '../../../support/postgres-server.ts'
import { noRows, noServices, statementScenario } from '../../../support/sim-statements.ts'

selectSimulatorPrograms()

const SCHEMA =
  'create table job (id serial primary key); create table attempt (at timestamptz default now())'

async function queueScenario(t: TestContext, claim: string): Promise<Scenario> {
  const work = [
    'begin',
    claim,
    30,
    'delete from job where id = $1::int',
    'commit',
    'insert into attempt default values',
  ]
  return statementScenario(t, SCHEMA, 30, (n) =>
    n % 3 === 0 ? ['insert into job default values'] : work,
  )
}

const CLAIMS = {
  'SKIP LOCKED': 'select id from job order by id limit 1 for update skip locked',
  'an advisory lock that is only tried': 'select 1 where pg_try_advisory_xact_lock(1)',
}

for (const [name, claim] of Object.entries(CLAIMS)) {
  test(`a queue that uses ${name} has no violation, and the statement is listed as not modeled`, async (t) => {
    const { violations, unconfirmed, engineLimits } = await simulate(noServices, {
      ...(await queueScenario(t, claim)),
      seeds: 4,
    })

    assert.deepEqual([violations, unconfirmed], [[], []])
    assert.match(engineLimits[0]?.reason ?? '', /deadlock error/)
  })
}

test('an invariant that fails because of such an error is unconfirmed, and holds on PostgreSQL', async (t) => {
  const scenario = await queueScenario(t, CLAIMS['SKIP LOCKED'])
  const options = {
    ...scenario,
    seeds: 3,
    finally: { 'every worker finishes': noRows('select from attempt having count(*) < 20') },
  }

  const onPglite = await simulate(noServices, options)
  const onPostgres = await simulate(noServices, { ...options, database: 'postgres' })

  assert.deepEqual(
    [onPglite.violations, onPglite.unconfirmed[0]?.check],
    [[], 'every worker finishes'],
  )
  assert.deepEqual(
    [onPostgres.violations, onPostgres.unconfirmed, onPostgres.engineLimits],
    [[], [], []],
  )
})
