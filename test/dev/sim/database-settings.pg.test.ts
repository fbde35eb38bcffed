/**
 * The settings of a database, a role and a session apply on both engines, in virtual time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { byLevel } from '../../support/level.ts'
import { selectSimulatorPrograms } from '../../support/postgres-server.ts'
import { noRows, noServices, statementScenario } from '../../support/sim-statements.ts'
import { simulateSchedule } from '../isolation/simulate-schedule.ts'

selectSimulatorPrograms()

const TABLES =
  'create table counter (n int); insert into counter values (0); create table increment ()'

const alterDatabase = (setting: string): string =>
  `do $$ begin execute format($f$alter database %I set ${setting}$f$, current_database()); end $$`

/** Each way to choose the level has its part of the schema, and the start of a transaction. */
const LEVELS: Readonly<Record<string, readonly [schema: string, begin: readonly string[]]>> = {
  'ALTER DATABASE': [alterDatabase('default_transaction_isolation = serializable'), ['begin']],
  'ALTER ROLE': [
    `alter role postgres set default_transaction_isolation = 'repeatable read'`,
    ['begin'],
  ],
  'ALTER DATABASE, after RESET ALL': [
    alterDatabase('default_transaction_isolation = serializable'),
    ['reset all', 'begin'],
  ],
  'SET LOCAL': ['', ['begin', `set local transaction_isolation = 'repeatable read'`]],
  set_config: [
    '',
    [`select set_config('default_transaction_isolation', 'repeatable read', false)`, 'begin'],
  ],
}

const INCREMENT = [
  'select n from counter',
  5,
  'update counter set n = $1::int + 1',
  'insert into increment default values',
  'commit',
]
const NO_LOSS = {
  'no increment is lost': noRows('select from counter where n <> (select count(*) from increment)'),
}

/** Each way to set a timeout has the steps that set it, and the error that ends a wait for a lock. */
const TIMEOUTS: Readonly<Record<string, readonly [steps: readonly string[], result: string]>> = {
  lock_timeout: [[`set lock_timeout = '1s'`], 'error 55P03'],
  statement_timeout: [[`select set_config('statement_timeout', '500', false)`], 'error 57014'],
  'lock_timeout with a long deadlock_timeout': [
    [`set deadlock_timeout = '1h'`, 'set client_min_messages = error', 'set lock_timeout = 100'],
    'error 55P03',
  ],
}

const VARIANTS = byLevel({ push: 1, full: Infinity })

for (const database of ['pglite', 'postgres'] as const) {
  for (const [name, [schema, begin]] of [
    ...Object.entries(LEVELS).slice(0, VARIANTS),
    ['nothing', ['', ['begin']]] as const,
  ]) {
    test(`${database}: an update is lost only at READ COMMITTED, with the level set by ${name}`, async (t) => {
      const scenario = await statementScenario(t, `${TABLES}; ${schema}`, 8, () => [
        ...begin,
        ...INCREMENT,
      ])

      const { violations, unconfirmed } = await simulate(noServices, {
        ...scenario,
        database,
        always: NO_LOSS,
        seeds: 1,
      })

      assert.deepEqual(
        [violations.map(({ check }) => check), unconfirmed],
        [name === 'nothing' ? ['no increment is lost'] : [], []],
      )
    })
  }

  for (const [name, [settings, result]] of Object.entries(TIMEOUTS).slice(0, VARIANTS)) {
    test(`${database}: ${name} ends a wait for a lock`, async () => {
      const waiter = [...settings, 'update counter set n = 2', 'select 1'].map((sql) => ({
        session: 'b',
        sql,
      }))
      const steps = [{ session: 'a', sql: 'begin; update counter set n = 1' }, ...waiter]

      const { results } = await simulateSchedule(database, { setup: [TABLES], steps })

      assert.deepEqual(results.slice(-2), [result, '1'])
    })
  }

  test(`${database}: a database's idle_in_transaction_session_timeout ends a session`, async (t) => {
    const schema = `${TABLES}; ${alterDatabase(`idle_in_transaction_session_timeout = '1s'`)}`
    const scenario = await statementScenario(t, schema, 2, (n) => [
      'begin',
      'insert into increment default values',
      700 + n * 700,
      'commit',
    ])
    const allow = { errors: [{ operation: 'app POST /', error: /status 500/ }] }
    const checks = { 'one commits': noRows('select from increment having count(*) <> 1') }

    const { violations } = await simulate(noServices, {
      ...scenario,
      database,
      allow,
      finally: checks,
      seeds: 1,
    })

    assert.deepEqual(violations, [])
  })
}
