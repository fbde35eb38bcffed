/**
 * Tests the rehearsal, which names handlers that use rows of another bucket on their own shard.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { System } from 'holdfast/services'
import { explain, simulate, type SimulateOptions, type Violation } from 'holdfast-dev/sim'
import { byLevel } from '../../support/level.ts'
import { createNotes, notes } from './rehearsed/system.ts'

type Operation = 'write' | 'read' | 'prepared' | 'viaEvent' | 'viaWorkflow'
type Step = readonly [operation: Operation, owner: string, text: string]

const plain = createNotes()

const SETUP: readonly Step[] = [
  ['write', 'ada', `insert into notes values ($1, 'a1'), ($1, 'a2')`],
  ['write', 'ben', `insert into notes values ($1, 'b1')`],
  ['write', 'ben', `insert into handles values ($1, 'taken')`],
]

/** Seed 1 starts with all buckets on one shard, and nothing moves without faults. */
function scenarioOf(steps: readonly Step[], outputs: unknown[] = []): SimulateOptions {
  return {
    seeds: [1],
    faults: [],
    workload: async (w) => {
      for (const [index, [operation, owner, text]] of steps.entries()) {
        const client = w.client(notes, { principal: { id: owner, tenant: owner } })
        const options = { idempotencyKey: `k${index}` }
        const outcome = await (operation === 'read'
          ? client.read.outcome({ owner, text })
          : client[operation].outcome({ owner, text }, options))
        outputs.push(outcome.kind === 'ok' ? outcome.value : outcome.kind)
      }
      await w.sleep('2s')
    },
  }
}

async function rehearse(steps: readonly Step[], system: System = plain): Promise<string[]> {
  return (await simulate(system, scenarioOf(steps))).violations.map(describe)
}

function describe({ check, detail }: Violation): string {
  return `${check}: ${detail.replace(/bucket \d+/, 'bucket N').replace(/ \(\S+system\.ts:\d+\)$/, '')}`
}

const ACCESSES: readonly (readonly [Operation, string, string])[] = [
  ['write', 'wrote rows of notes', `insert into notes values ('ben', 'gift')`],
  ['write', 'wrote rows of notes', `update notes set title = title where title = 'b1'`],
  ['write', 'wrote rows of notes', `delete from notes where title = 'b1'`],
  ['write', 'wrote rows of notes', `update notes set owner = 'cy' where owner = $1`],
  ['write', 'read rows of notes', `select title from notes where owner = 'ben' for update`],
  ['write', 'read rows of notes', 'insert into notes select $1, count(*) from notes'],
  ['write', 'read rows of handles', `insert into handles values ($1, 'taken')`],
  [
    'write',
    'read rows of handles',
    `insert into handles values ($1, 'taken') on conflict do nothing`,
  ],
  ['read', 'read rows of notes', 'select count(*) from notes'],
  ['read', 'read rows of notes', 'select * from all_titles'],
  ['read', 'read rows of notes', 'select count_notes()'],
  [
    'read',
    'read rows of handles',
    'select title from notes where owner = $1 and exists (select from handles)',
  ],
  ['prepared', 'read rows of notes', 'select max(title) from notes'],
]

// Every fourth case includes a write, a locking read, a query and a prepare step.
const SAMPLE = ACCESSES.filter((_, index) => index % 4 === 0)

for (const [operation, access, text] of byLevel({ push: SAMPLE, full: ACCESSES }))
  test(`the rehearsal reports ${text}`, async () => {
    assert.deepEqual(await rehearse([...SETUP, [operation, 'ada', text]]), [
      `notes.${operation} uses only rows of its own bucket: it ${access} outside its bucket N: ${text}`,
    ])
  })

test('the rehearsal names subscriptions, workflow steps and schedules', async () => {
  const text = 'delete from notes'
  const reports = [
    ...(await rehearse([...SETUP, ['viaEvent', 'ada', text]])),
    ...(await rehearse([...SETUP, ['viaWorkflow', 'ada', text]])),
    ...(await rehearse(SETUP, createNotes({ scheduled: 'select count(*) from notes' }))),
  ]

  assert.deepEqual(reports, [
    `notes<notes.requested uses only rows of its own bucket: it wrote rows of notes outside its bucket N: ${text}`,
    `notes:later/run uses only rows of its own bucket: it wrote rows of notes outside its bucket N: ${text}`,
    'notes@sweep does not fail: HF_HANDLER_FAILED: the sharded table notes was used without a shard key',
  ])
})

test('scans, randomness, sequences and unsharded tables are not reported, and probes have no effect', async () => {
  const outputs: unknown[] = []
  const steps: readonly Step[] = [
    ...SETUP,
    ['read', 'ada', `select title from notes where lower(owner) = $1 limit 1`],
    [
      'read',
      'ada',
      'select title, random(), gen_random_uuid() from notes where owner = $1 order by 2',
    ],
    ['read', 'ada', 'select * from colors'],
    ['write', 'ada', 'select * from colors'],
    ['write', 'ada', `insert into notes values ($1, clock_timestamp()) returning *`],
    ['write', 'ada', `delete from notes where owner = $1 and title = 'a2'`],
    ['write', 'ada', `insert into handles values ($1, 'free') returning number`],
    ['read', 'ben', 'select title from notes where owner = $1'],
  ]
  const system = createNotes({ scheduled: 'update colors set name = name' })

  const { violations } = await simulate(system, scenarioOf(steps, outputs))

  assert.deepEqual(violations, [])
  assert.deepEqual(outputs.slice(-2), ['[{"number":2}]', '[{"title":"b1"}]'])
})

test('under row-level security, only the rows that the policy admits are reported', async () => {
  const system = createNotes({ hasTenancy: true })
  const count = 'select count(*) from notes'
  const own: readonly Step[] = [
    ...SETUP.slice(0, 2),
    ['read', 'ada', count],
    ['write', 'ada', count],
  ]
  const shared: Step = ['write', 'shared', `insert into notes values ($1, 's1')`]

  assert.deepEqual(await rehearse(own, system), [])
  assert.deepEqual(await rehearse([shared, ['read', 'ada', count]], system), [
    `notes.read uses only rows of its own bucket: it read rows of notes outside its bucket N: ${count}`,
  ])
})

test('a report has the line and advice, and can be allowed', async () => {
  const scenario = scenarioOf([...SETUP, ['read', 'ada', 'select count(*) from notes']])
  const [violation] = (await simulate(plain, scenario)).violations
  const allow = { errors: [{ operation: 'notes.read', error: /read rows of notes/ }] }

  const { summary } = (await explain(plain, scenario, violation ?? assert.fail())) ?? assert.fail()

  assert.match(summary[0], /\(\S+system\.ts:\d+\)\.$/)
  assert.match(summary[2], /Restrict it to the shard key/)
  assert.deepEqual((await simulate(plain, { ...scenario, allow })).violations, [])
})

test('all that a mover would refuse is reported together, also for logical replication', async () => {
  const { violations } = await simulate(plain, {
    ...scenarioOf(SETUP),
    plan: ['shard-move:notes#0'],
  })

  assert.deepEqual(
    violations.map(({ check }) => check),
    ['notes can move its buckets'],
  )
  assert.match(
    violations[0]?.detail ?? '',
    /handles\.number is unique.*replica identity of \S+handles lacks owner/,
  )
})

test('what only logical replication needs can be allowed', async () => {
  const { violations } = await simulate(plain, {
    ...scenarioOf(SETUP),
    plan: ['shard-move:notes#0'],
    allow: { errors: [{ operation: 'notes move', error: /use the method 'held'/ }] },
  })

  assert.match(violations[0]?.detail ?? '', /handles\.number is unique/)
  assert.doesNotMatch(violations[0]?.detail ?? '', /replica identity/)
})
