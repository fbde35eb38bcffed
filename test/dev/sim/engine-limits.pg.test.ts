/** A program that works on PostgreSQL passes in the simulator, or its failure is reported as a limit of the engine. */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { type Scenario, simulate } from 'holdfast-dev/sim'
import { selectSimulatorPrograms } from '../../support/postgres-server.ts'
import { noRows, noServices, statementScenario } from '../../support/sim-statements.ts'

selectSimulatorPrograms()

type Statements = readonly (string | number)[]

interface Case extends Pick<Scenario, 'database' | 'finally'> {
  readonly schema: string
  readonly clients: readonly Statements[]
}

/** Returns `passed`, or the reasons for which a failure was withheld. */
async function judge(t: TestContext, { schema, clients, ...options }: Case): Promise<string> {
  const scenario = await statementScenario(t, schema, clients.length, (n) => clients[n] ?? [])
  const result = await simulate(noServices, { ...scenario, ...options, seeds: 2 })
  assert.deepEqual(result.violations, [])
  const reasons = result.engineLimits.filter((each) => each.isUnreliable).map((each) => each.reason)
  return result.unconfirmed.length + reasons.length === 0 ? 'passed' : reasons.join()
}

const TWO_ROWS = 'create table t (id int, v int); insert into t values (1, 0), (2, 0);'
const hold = (id: number, ms: number): Statements => [
  'begin',
  `update t set v = 1 where id = ${id}`,
  ms,
  'commit',
]

for (const database of ['pglite', 'postgres'] as const) {
  test(`${database}: a parameter can select a partial index`, async (t) => {
    const schema = `create table s (k int, status text); create unique index on s (k) where status = 'on'`
    const upsert = `insert into s values (1, $1) on conflict (k) where status = $1 do nothing`

    assert.equal(await judge(t, { database, schema, clients: [[`select 'on'`, upsert]] }), 'passed')
  })

  test(`${database}: a lock timeout that a routine would catch is reported as a limit`, async (t) => {
    const schema = `${TWO_ROWS} create function try() returns void language plpgsql as $$
      begin update t set v = 2; exception when lock_not_available then null; end $$`
    const clients = [hold(1, 900), [200, `set lock_timeout = '100ms'`, 'select try()']]

    assert.match(await judge(t, { database, schema, clients }), /cannot catch/)
  })
}

test('pglite: a sleep that outlasts statement_timeout is reported as a limit', async (t) => {
  const clients = [[`set statement_timeout = '100ms'`, 'select pg_sleep(0.5)']]

  assert.match(await judge(t, { schema: TWO_ROWS, clients }), /did not end its sleep/)
})

const database = 'postgres'

test('postgres: lock_timeout applies to each lock, whatever the format of the log', async (t) => {
  const schema = `${TWO_ROWS} alter database postgres set log_error_verbosity = verbose`
  const clients = [
    hold(1, 900),
    hold(2, 1_600),
    [200, `set lock_timeout = '1s'`, 'update t set v = 2'],
  ]

  assert.equal(await judge(t, { database, schema, clients }), 'passed')
})

test('postgres: a deadlock that a timeout would precede is reported as a limit', async (t) => {
  const clients = [1, 2].map((id) => [
    `set lock_timeout = '200ms'`,
    ...hold(id, 100).slice(0, -1),
    `update t set v = 2 where id = ${3 - id}`,
    'commit',
  ])

  assert.match(await judge(t, { database, schema: TWO_ROWS, clients }), /would have preceded/)
})

test('postgres: the clock is virtual in quoted, nested and dynamic SQL', async (t) => {
  const schema = `
    create function quoted() returns timestamptz language sql as 'select current_timestamp where ''a'' = ''a''';
    do $$ begin create function nested() returns timestamptz language sql as $in$ select current_timestamp $in$; end $$;
    create function dynamic(out at timestamptz) language plpgsql as $$ begin execute 'select current_timestamp' into at; end $$`
  const checks = {
    'they agree': noRows('select where now() <> any(array[quoted(), nested(), dynamic()])'),
  }

  assert.equal(
    await judge(t, { database, schema, clients: [['select']], finally: checks }),
    'passed',
  )
})

test('postgres: a failure in a run that has stored the real time is withheld', async (t) => {
  const schema = 'create table job (run_at timestamptz)'
  const clients = [[`select 'now'`, 'insert into job values ($1)']]
  const checks = {
    'it is recent': noRows(
      `select from job where run_at not between now() - interval '1h' and now()`,
    ),
  }

  assert.match(
    await judge(t, { database, schema, clients, finally: checks }),
    /holds the real time/,
  )
})

test('postgres: an extension that connects to other servers is refused', async (t) => {
  const refused = judge(t, { database, schema: 'create extension dblink', clients: [] })

  await assert.rejects(refused, /would connect to a real server/)
})
