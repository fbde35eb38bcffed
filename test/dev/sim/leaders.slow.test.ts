/**
 * Tests leaders in simulation: with all faults, and with a pause before each of their effects.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withPrepare } from 'holdfast'
import { leader } from 'holdfast/leaders'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { openPgliteMemory } from '../../../packages/dev/src/pglite/index.ts'
import { simulateEach } from '../../../packages/dev/src/sim/run/simulate.ts'
import { LEADER_PAUSES, simulateEachFault } from '../../support/each-fault.ts'
import { importScenario } from '../../support/leaders/scenario.ts'
import { createBooks, toBank } from '../../support/leaders/system.ts'
import { byLevel, isFull } from '../../support/level.ts'

const books = createBooks()

test('with all faults, each round of a leader takes effect once, and a leader exists afterward', async () => {
  const { violations, faultsFired } = await simulate(books, {
    ...importScenario,
    seeds: byLevel({ push: 2, full: 12 }),
  })

  assert.deepEqual(violations, [])
  assert.ok((faultsFired['process-pause'] ?? 0) > 0)
})

test('the simulator can pause a leader before a call, a transaction and a commit, and another instance takes over', async () => {
  const options = { ...importScenario, seeds: [1], postgres: openPgliteMemory }
  const [baseline] = await simulateEach(books, { ...options, plan: [] })

  for (const effect of ['call', 'transaction', 'commit']) {
    const point = baseline?.injectionPoints.find((name) =>
      name.includes(`statements before ${effect}#`),
    )
    assert.ok(point, effect)
    const changes: string[] = []
    const [run] = await simulateEach(books, {
      ...options,
      plan: [point],
      onTelemetry: (event) => {
        if (event.type === 'lease' && event.name === 'leader:statements') changes.push(event.change)
      },
    })

    assert.deepEqual(run?.violations, [])
    assert.equal(changes.filter((each) => each === 'lost').length, 1, effect)
    assert.ok(changes.filter((each) => each === 'acquired').length >= 2, effect)
  }
})

test('the simulator reports a fence that lets a replaced leader commit', async () => {
  const disableFence = `create or replace function hf.fence(lease_name text, lease_token bigint, lease_holder text)
    returns void language plpgsql as $$ begin end $$`
  // Successors never finish a round, so the round number does not stop the replaced leader either.
  let hasDisabled = false
  let firstToken: bigint | undefined
  const unfenced = createBooks({
    leaders: [
      leader(
        'unfenced',
        { ttl: '3s', every: '1s' },
        withPrepare(
          async ({ lease, signal }) => {
            firstToken ??= lease.token
            if (lease.token > firstToken)
              await new Promise((resolve) => signal.addEventListener('abort', resolve))
          },
          async ({ tx }) => {
            if (!hasDisabled) await tx.query(disableFence)
            hasDisabled = true
            // This timeout is a second protection, which would end the paused leader's transaction.
            await tx.query('set local idle_in_transaction_session_timeout = 0')
          },
        ),
      ),
    ],
  })

  const workload = (): void => {
    hasDisabled = false
  }

  const { violations } = await simulateEachFault(
    unfenced,
    { workload },
    {
      matching: LEADER_PAUSES,
      runsMax: 10,
      stopsAtFailure: !isFull,
    },
  )

  assert.ok(violations.length > 0)
  for (const { check, plan = [] } of violations) {
    assert.equal(check, 'the fencing tokens of committed writes never decrease')
    assert.match(
      plan[0] ?? '',
      /^process-pause:ledger-\d as leader unfenced before (transaction|commit)#/,
    )
  }
})

const BUGS = [
  {
    name: 'calls an operation that it does not list',
    detail: /HF_CALL_UNDECLARED.*'bank.pay', which it does not list/,
    declared: createBooks({
      leaders: [
        leader(
          'bug',
          { every: '1s' },
          withPrepare(
            ({ call }) => call(toBank.pay, { n: 1 }),
            () => {},
          ),
        ),
      ],
    }),
  },
  {
    name: 'omits the token from a fenced call',
    detail: /without its fencing token in 'token'/,
    declared: createBooks({
      leaders: [
        leader(
          'bug',
          { every: '1s', uses: [{ operation: toBank.report, tokenField: 'token' }] },
          withPrepare(
            ({ call }) => call(toBank.report, { token: '1' }),
            () => {},
          ),
        ),
      ],
    }),
  },
  {
    name: 'returns an invalid cursor',
    detail: /the new cursor is invalid/,
    declared: createBooks({
      leaders: [leader('bug', { every: '1s', cursor: z.int() }, () => 0.5)],
    }),
  },
]

for (const { name, detail, declared } of BUGS) {
  test(`the simulator reports a leader that ${name}`, async () => {
    const { workload } = importScenario
    const { violations } = await simulate(declared, { workload, seeds: [1], faults: [] })

    assert.equal(violations[0]?.check, 'ledger.leader:bug does not fail')
    assert.match(violations[0].detail, detail)
  })
}
