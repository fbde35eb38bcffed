/**
 * Tests that the simulator attacks the steps that are not calls, and reports what it has not reached.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { type SimulateOptions, simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { formatWorkflowCoverage } from '../../../packages/dev/src/cli/sim/case-coverage.ts'
import { byLevel, isFull } from '../../support/level.ts'
import { assertProtected } from '../../support/seeds.ts'
import { listGaps, WORKFLOW_FAULTS } from './checkout/system.ts'

const Trip = z.object({ id: z.string() })
const desk = contract('desk', { book: command({ input: Trip, idempotencyKey: ({ id }) => id }) })
const database = sql({ migrations: new URL('./audit/migrations/', import.meta.url) })
const common = { input: Trip, id: ({ id }: { id: string }) => id }

function createDesk(onMail: (id: string) => void = () => {}) {
  const leg = workflow(desk, database, { ...common, name: 'leg', run: async () => {} })
  const unused = workflow(desk, database, { ...common, name: 'unused', run: async () => {} })
  const trip = workflow(desk, database, {
    ...common,
    name: 'trip',
    events: { paid: Trip },
    async run(w, { id }) {
      if (id === 'bug') throw new TypeError('no such trip')
      if (id === 'long') await w.sleep('delay', '1s')
      for (const n of [1, 2])
        await w.step(`mail:${n}`, () => onMail(`${id} ${n}`), { compensate() {} })
      await w.sleep('pause', '1s')
      await w.wait('payment', 'paid', { timeout: '1s' })
      await w.child('flight', leg, { id })
      await w.fanOut('hotels', leg, { items: [{ id: `${id} a` }, { id: `${id} b` }] })
      await w.transaction('confirm', () => {})
    },
  })
  const own = service(desk, database, {
    workflows: [trip, leg, unused],
    handlers: { book: async ({ input, workflows }) => void (await workflows.start(trip, input)) },
  })
  return system('travel', { services: [own] })
}

function book(...ids: string[]): SimulateOptions {
  return {
    faults: WORKFLOW_FAULTS,
    workload: (w) =>
      w.concurrently(ids.length, (n) =>
        w.retryUntilResolved(() => w.client(desk).book.outcome({ id: ids[n] ?? '' })),
      ),
  }
}

test('every kind of step meets faults, and appears in the coverage', async () => {
  const result = await simulate(createDesk(), {
    ...book(...'abcdef'.split('')),
    seeds: byLevel({ push: 3, full: 12 }),
  })

  assertProtected(result, ['workflow-crash', 'workflow-cancel'])
  if (isFull) assert.deepEqual(listGaps(result), [])
  assert.deepEqual(
    result.workflows[0]?.steps.map(({ step, kind }) => `${kind} ${step}`),
    [
      'step mail',
      'sleep pause',
      'wait payment',
      'child flight',
      'fanOut hotels',
      'transaction confirm',
    ],
  )
})

test('the coverage names a workflow that never ran, and a step that only some seeds reached', async () => {
  const ids = ['long', 'short']
  const { workflows } = await simulate(createDesk(), {
    seeds: 2,
    faults: [],
    workload: (w) => w.client(desk).book({ id: ids.shift() ?? '' }),
  })

  const table = formatWorkflowCoverage(workflows).join('\n')
  assert.match(table, /delay \(sleep, in 1 of 2 seeds\).*\n +mail \(step\)/)
  assert.match(table, /workflow desk:unused {2}not tested/)
})

test('a step runs again after its result is lost, and after a crash that follows its function', async () => {
  for (const fault of ['response-loss:desk:trip/mail', 'crash:desk:trip/mail after']) {
    const mails: string[] = []
    const plan = [`workflow-${fault}#0`]
    await simulate(
      createDesk((id) => void mails.push(id)),
      { ...book('a'), seeds: 1, plan },
    )

    assert.deepEqual(mails, ['a 1', 'a 1', 'a 2'])
  }
})

test('a bug is reported with its line, and its parked run even if the error is allowed', async () => {
  const options = { ...book('bug'), seeds: 1 }
  const plain = await simulate(createDesk(), options)
  const allowed = await simulate(createDesk(), {
    ...options,
    allow: { errors: [{ operation: 'desk:trip', error: /no such trip/ }] },
  })

  assert.match(plain.violations[0]?.detail ?? '', /no such trip \(.*kinds\.slow\.test\.ts:\d+\)/)
  assert.match(allowed.violations[0]?.detail ?? '', /run bug is stuck.*no such trip/)
})
