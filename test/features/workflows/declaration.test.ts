/**
 * Tests that an illegal workflow is rejected when it is declared, for code that is not type-checked and
 * for the rules that types cannot express.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import {
  command,
  contract,
  edge,
  workflow,
  service,
} from '../../../packages/holdfast/src/model/index.ts'
import type { StepBuilder } from '../../../packages/holdfast/src/model/workflows/workflow-builder.ts'
import { database, defaults, hotel, rooms, trips } from './rig.ts'

const mail = edge(
  contract('mail', {
    send: command({ input: z.object({}) }),
    queue: command({ input: z.object({}), idempotencyKey: 'from-caller', retention: '24h' }),
  }),
  { only: 'all', deadline: '1s' },
)
const input = () => ({})
const nothing = (): void => {}
const one = (steps: StepBuilder) => steps.local('a', nothing)
const afterPivot = (steps: StepBuilder) => steps.localPivot('pivot', nothing)

function declare(steps: (builder: StepBuilder) => unknown, options: object = {}) {
  return workflow(trips, database, { ...defaults, ...options, steps: steps as never })
}

const CASES: readonly (readonly [RegExp, (steps: StepBuilder) => unknown, object?])[] = [
  [/needs an idempotencyKey/, (s) => s.pivot('a', mail.send, { input })],
  [/make this step the pivot/, (s) => s.call('a', rooms.reserve, { input })],
  [
    /is not declared as compensation/,
    (s) => s.call('a', rooms.charge, { input, compensate: rooms.release }),
  ],
  [/never compensated/, (s) => afterPivot(s).local('a', nothing, { compensate: nothing })],
  [/at most one pivot/, (s) => afterPivot(s).localPivot('b', nothing)],
  [
    /needs `onTimeout`/,
    (s) => afterPivot(s).waitFor('a', hotel.approved, { id: input, timeout: '1h' }),
  ],
  [/a wait needs a `timeout`/, (s) => s.waitFor('a', hotel.approved, { id: input })],
  [/must retain its idempotency keys for longer/, (s) => s.pivot('a', mail.queue, { input })],
  [/can outlast the workflow's timeout/, (s) => s.sleep('a', '25h')],
  [/sleeps together outlast/, (s) => s.sleep('a', '13h').sleep('b', '13h')],
  [
    /maxAttempts does not apply after the pivot/,
    (s) => afterPivot(s).local('a', nothing, { retry: { maxAttempts: 3 } }),
  ],
  [/two steps are named 'a'/, (s) => one(one(s))],
  [/must match/, (s) => s.local('a[0]', nothing)],
  [/but can run 0/, nothing],
  [/but can run 1001/, (s) => s.each('loop', { items: input, max: 1_001 }, one)],
  [/the builder that their function receives/, (s) => s.group('g', {}, () => one(s))],
  [/maxPerKey needs concurrency.key/, one, { concurrency: { maxPerKey: 1 } }],
  [/maxAttempts must be a positive integer/, one, { retry: { maxAttempts: 0 } }],
  [/within/, one, { within: '1h' }],
  [/id must be a function/, one, { id: 'tripId' }],
  [/onCompensated must be a function/, one, { onCompensated: {} }],
  [/concurrency.key must be a function/, one, { concurrency: { key: 'tenantId' } }],
  [/state must be a schema/, one, { state: { id: z.string() } }],
]

for (const [message, steps, options] of CASES) {
  test(`an illegal workflow is rejected: ${message.source}`, () => {
    assert.throws(() => declare(steps, options), { code: 'HF_DECLARATION_INVALID', message })
  })
}

test("a service must declare its workflows' edges, and each workflow name once", () => {
  const booking = declare((steps) => steps.pivot('a', rooms.charge, { input }))
  const options = { workflows: [booking, booking], handlers: { run: nothing } }

  assert.throws(() => service(trips, database, options), /not in `uses`.*two workflows are named/)
})

test('sleeps that may be skipped, or that follow the pivot, can together outlast the timeout', () => {
  declare((s) => s.sleep('a', '13h').sleep('b', '13h', { if: () => false }))
  declare((s) => afterPivot(s.sleep('a', '13h')).sleep('b', '13h'))
})
