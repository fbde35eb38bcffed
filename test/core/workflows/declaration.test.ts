/**
 * Tests that an illegal workflow is rejected when it is declared, and that an illegal step parks its run before it has
 * an effect. Both are for code that is not type-checked, and for the rules that types cannot express.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { command, contract } from '../../../src/calls/model/contract.ts'
import { edge } from '../../../src/calls/model/edge.ts'
import { service } from '../../../src/services/model/service.ts'
import { begin, declare } from './planner-rig.ts'
import { database, rooms, trips } from './rig.ts'

const mail = edge(contract('mail', { send: command({ input: z.object({}) }) }), {
  only: 'all',
  deadline: '1s',
})
const item = { item: 'a' }
const nothing = async (): Promise<void> => {}

for (const [message, options] of [
  [/maxAttempts must be/, { retry: { maxAttempts: 0 } }],
  [/within/, { within: '1h' }],
  [/id must be a function/, { id: 'tripId' }],
  [/onCompensated must be a function/, { onCompensated: {} }],
  [/key must be a function/, { key: 'tenantId' }],
  [/input must be a schema/, { input: { id: z.string() } }],
  [/output must be a schema/, { output: {} }],
  [/events.paid must be a schema/, { events: { paid: {} } }],
  [/upcast/, { version: 2, upcast: { 5: nothing } }],
] as const) {
  test(`an illegal workflow is rejected: ${message.source}`, () => {
    assert.throws(() => declare(nothing, options), { code: 'HF_DECLARATION_INVALID', message })
  })
}

test('a service must declare each workflow name once', () => {
  const options = { workflows: [declare(nothing), declare(nothing)], handlers: { run: nothing } }

  assert.throws(() => service(trips, database, options), /two workflows are named/)
})

/** The steps without their types. */
type Untyped = Record<
  'call' | 'step' | 'transaction' | 'wait' | 'sleep',
  (...all: unknown[]) => Promise<unknown>
>

const STEPS: readonly (readonly [RegExp, (w: Untyped) => Promise<unknown>])[] = [
  [/not in the `uses` of 'trips'/, (w) => w.call('a', mail.send, {}, { pivot: true })],
  [/needs `compensate` or `pivot: true`/, (w) => w.call('a', rooms.reserve, item)],
  [
    /must be the declared compensation/,
    (w) => w.call('a', rooms.charge, item, { compensate: rooms.release }),
  ],
  [/Step 'a': its input/, (w) => w.call('a', rooms.charge, { item: 1 }, { pivot: true })],
  [/a pivot is never undone/, (w) => w.step('a', nothing, { pivot: true, compensate: nothing })],
  [/must be a function/, (w) => w.step('a', {})],
  [/within/, (w) => w.step('a', nothing, { within: '1h' })],
  [/its name/, (w) => w.step('', nothing)],
  [/at most 60 seconds/, (w) => w.transaction('a', nothing, { timeout: '61s' })],
  [/a wait needs a `timeout`/, (w) => w.wait('a', 'approved')],
  [/'paid' is not in the workflow's `events`/, (w) => w.wait('a', 'paid', { timeout: '1h' })],
  [/Step 'a': .*1,000 years/, (w) => w.sleep('a', '400000d')],
  [/'a' is used twice/, (w) => Promise.all([w.step('a', nothing), w.step('a', nothing)])],
]

for (const [message, steps] of STEPS) {
  test(`an illegal step parks the run, even if its error is caught: ${message.source}`, async () => {
    const run = await begin((w) => (async () => steps(w as unknown as Untyped))().catch(nothing))

    assert.deepEqual(run.actions, [])
    assert.match(run.parkedReason, message)
  })
}
