/**
 * Compares the simulator's two database engines on random schedules of three transactions.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RandomStream } from '../../../packages/dev/src/sim/kernel/prng.ts'
import { selectSimulatorPrograms } from '../../support/postgres-server.ts'
import { byLevel } from '../../support/level.ts'
import type { Schedule, Step } from './schedule.ts'
import { judgePglite, simulateSchedule } from './simulate-schedule.ts'

selectSimulatorPrograms()

const SCHEDULES = byLevel({ push: 10, full: 40 })

const SETUP = [
  'create table item (id int primary key, n int); insert into item values (1, 0), (2, 0)',
]

const LEVELS = ['read committed', 'read committed', 'repeatable read', 'serializable']

/** `$` becomes the ID of a row, which may not exist yet. */
const STATEMENTS = [
  'select id, n from item order by id',
  'select n from item where id = $ for update',
  'select id from item order by id limit 1 for update skip locked',
  'select pg_try_advisory_xact_lock($)',
  'update item set n = n + 1 where id = $ returning n',
  'update item set n = (select sum(n) + 1 from item) where id = $ returning n',
  'insert into item values ($, 7) on conflict do nothing',
  'insert into item values ($, 5) on conflict (id) do update set n = item.n * 2 returning n',
  'delete from item where id = $',
]

function generate(seed: number): Schedule {
  const random = new RandomStream(seed, 'schedule')
  const below = (count: number): number => Math.floor(random.float() * count)
  const pending = ['a', 'b', 'c'].map((session): Step[] =>
    [
      `begin isolation level ${LEVELS[below(LEVELS.length)]}`,
      ...Array.from({ length: 1 + below(3) }, () =>
        `${STATEMENTS[below(STATEMENTS.length)]}`.replace('$', String(1 + below(3))),
      ),
      below(5) === 0 ? 'rollback' : 'commit',
    ].map((sql) => ({ session, sql })),
  )
  const steps: Step[] = []
  while (pending.some(({ length }) => length > 0))
    steps.push(...(pending[below(pending.length)]?.splice(0, 1) ?? []))
  return {
    setup: SETUP,
    steps: [...steps, { session: 'a', sql: 'select id, n from item order by id' }],
  }
}

test('PGlite gives only outcomes that PostgreSQL can give, or else says that its run is unreliable', async () => {
  const verdicts: string[] = []
  for (let seed = 1; seed <= SCHEDULES; seed += 1) {
    const schedule = generate(seed)
    const actual = await simulateSchedule('pglite', schedule)

    const verdict = await judgePglite(schedule, actual, async (each) =>
      simulateSchedule('postgres', each),
    )

    assert.notEqual(verdict, 'impossible', JSON.stringify({ seed, ...schedule, ...actual }))
    verdicts.push(verdict)
  }
  // An engine that always declared its runs unreliable would pass otherwise.
  assert.ok(verdicts.filter((each) => each === 'declared').length < SCHEDULES / 2, verdicts.join())
})
