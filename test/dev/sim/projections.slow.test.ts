/** The simulator reports a projection whose rows depend on the order across streams. */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { event } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { projection, stream } from 'holdfast/event-sourcing'
import { type Scenario, simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { project } from '../../support/sim-project.ts'

const Note = z.object({ author: z.string() })
const notes = contract('notes', {
  write: command({ input: Note, idempotencyKey: ({ author }) => author }),
  written: event({ payload: Note, orderingKey: ({ author }) => author }),
})
const diary = stream('diary', {
  events: [notes.written],
  initial: () => 0,
  evolve: (count) => count + 1,
})

const workload: Scenario['workload'] = async (w) => {
  for (const author of ['cleo', 'ada', 'ben']) await w.client(notes).write({ author })
}

/** Returns the evidence of the violation, if all streams set one row to the SQL expression `value`. */
async function run(
  t: TestContext,
  value: string,
  scenario: Scenario = {},
): Promise<string | undefined> {
  const files = await project(t, {
    'migrations/0001_latest.sql': 'create table latest (id int primary key, author text)',
  })
  const latest = projection('latest', {
    streams: [diary],
    tables: ['latest'],
    apply: async ({ tx, events }) => {
      for (const { streamId } of events)
        await tx.query(
          `insert into latest values (1, $1) on conflict (id) do update set author = ${value}`,
          [streamId],
        )
    },
  })
  const own = service(notes, sql({ migrations: files.url('migrations/') }), {
    streams: [diary],
    projections: [latest],
    handlers: {
      write: async ({ streams, input: data }) =>
        void (await streams.append(
          diary,
          data.author,
          { type: 'written', data },
          { expectedVersion: 0 },
        )),
    },
  })
  const { violations, engineLimits } = await simulate(system('notes', { services: [own] }), {
    seeds: 1,
    faults: [],
    workload,
    ...scenario,
  })
  assert.deepEqual(engineLimits, [])
  return violations[0] && String(violations[0].evidence)
}

test('a projection that depends on the order across streams is reported', async (t) => {
  assert.match((await run(t, '$1')) ?? '', /^Rebuilt .*- notes\.latest .*\+ notes\.latest /)
})

test('a projection passes if its updates commute, or its table is allowed to differ', async (t) => {
  assert.equal(await run(t, 'greatest(latest.author, $1)'), undefined)
  assert.equal(await run(t, '$1', { allow: { data: ['notes.latest'] } }), undefined)
})
