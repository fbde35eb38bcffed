/**
 * PostgreSQL keeps a statement's snapshot while it waits for a lock, and PGlite cannot. PGlite also has to fail a
 * transaction that it cannot resume, and that error is never reported as a violation.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { explain, type Scenario, simulate } from 'holdfast-dev/sim'
import { byLevel } from '../../support/level.ts'
import { selectSimulatorPrograms } from '../../support/postgres-server.ts'
import { noRows, noServices, statementScenario } from '../../support/sim-statements.ts'

selectSimulatorPrograms()

const SCHEMA = `
  create table job (id int primary key, is_taken bool default false);
  insert into job select generate_series(1, 50);
  create table claim (job int);
  create table owner (name text); insert into owner values ('first');
  create table tag (name text unique); create table miss (name text);
  create table line (cents int); create table invoice (total int); insert into invoice values (0);
  create table room (id int); insert into room values (1); create table booking (room int)`

/** Each race has its statements, and a query that returns a row if it has happened. */
const RACES = {
  'claiming a job with a subquery': {
    statements: [
      'update job set is_taken = true where id = (select min(id) from job where not is_taken) returning id',
      'insert into claim values ($1)',
    ],
    damage: 'select from claim group by job having count(*) > 1',
  },
  'replacing all rows': {
    statements: ['delete from owner', `insert into owner values ('next')`],
    damage: 'select from owner having count(*) > 1',
  },
  'get or create in one statement': {
    statements: [
      `with created as (insert into tag values ('a') on conflict do nothing returning name)
       select name from created union all select name from tag`,
      `insert into miss select 'a' where $1::text is null`,
    ],
    damage: 'select from miss',
  },
  'storing a sum': {
    statements: [
      'insert into line values (5)',
      'update invoice set total = (select sum(cents) from line)',
    ],
    damage: 'select from invoice where total <> (select coalesce(sum(cents), 0) from line)',
  },
  'checking in the statement that takes the lock': {
    statements: [
      'select exists (select from booking) from room for update',
      'insert into booking select 1 where not $1::bool',
    ],
    damage: 'select from booking having count(*) > 1',
  },
}

const SAMPLE = Object.entries(RACES).slice(0, byLevel({ push: 1, full: Infinity }))

for (const [name, { statements, damage }] of SAMPLE) {
  test(`the race in ${name} is found on PostgreSQL and explained, and PGlite recommends that engine`, async (t) => {
    const scenario = await statementScenario(t, SCHEMA, 4, () => [
      'begin',
      ...statements,
      50,
      'commit',
    ])
    const options = { ...scenario, always: { 'there is no damage': noRows(damage) }, seeds: 2 }
    const onPostgres = { ...options, database: 'postgres' } as const

    const [violation] = (await simulate(noServices, onPostgres)).violations
    const { engineLimits } = await simulate(noServices, options)

    assert.ok(violation !== undefined)
    const { token, summary } = (await explain(noServices, onPostgres, violation)) ?? assert.fail()
    assert.match(token, /\.pg$/)
    assert.match(summary[1], /race condition/)
    assert.match(summary[2], /^Look at app: .*programs\/statements\.ts:\d+/)
    assert.ok(
      engineLimits.some(
        ({ reason, coveredBy }) => reason.includes('waited') && coveredBy === 'postgres',
      ),
    )
  })
}

const QUEUE_SCHEMA =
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
  return statementScenario(t, QUEUE_SCHEMA, 30, (n) =>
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

test("an invariant that fails because of PGlite's deadlock error is unconfirmed, and holds on PostgreSQL", async (t) => {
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
