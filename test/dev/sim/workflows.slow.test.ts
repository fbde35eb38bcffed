/**
 * Tests that the simulator covers every step of a workflow and finds realistic bugs in it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { explain, type SimulateOptions, simulate, type WorkloadContext } from 'holdfast-dev/sim'
import { foldPolling } from '../../../packages/dev/src/cli/sim/fold-polling.ts'
import { parseReplayArgument } from '../../../packages/dev/src/cli/sim/replay-argument.ts'
import { formatWorkflowCoverage } from '../../../packages/dev/src/cli/sim/case-coverage.ts'
import { byLevel, isFull } from '../../support/level.ts'
import { assertProtected } from '../../support/seeds.ts'
import {
  type Bug,
  createCheckout,
  createPartnerContract,
  listGaps,
  scenario,
  shop,
  WORKFLOW_FAULTS,
} from './checkout/system.ts'

test('a correct workflow passes with faults at its steps, and the coverage counts their cases', async () => {
  const result = await simulate(createCheckout(), {
    ...scenario,
    // The late cases need the rounds of up to 32 seeds (consecutive-seeds-shift-cases).
    seeds: byLevel({ push: 5, full: 4 + 8 + 16 + 32 }),
    faults: WORKFLOW_FAULTS,
  })

  assertProtected(result, [
    'workflow-refusal',
    'workflow-response-loss',
    'workflow-crash',
    'workflow-cancel',
  ])
  const gaps = listGaps(result)
  const table = formatWorkflowCoverage(result.workflows).join('\n')
  assert.match(table, RegExp(`^workflow shop:checkout {2}${36 - gaps.length} of 36 cases covered`))
  assert.match(table, /n\/a \d: the step is the pivot/)
  if (isFull) assert.deepEqual(gaps, [])
})

test('a correct workflow passes under all faults, on several instances, during a deploy', async () => {
  const result = await simulate(createCheckout(), {
    ...scenario,
    seeds: byLevel({ push: 2, full: 6 }),
    instances: { shop: [1, 2] },
    previousVersion: createCheckout(),
  })

  assertProtected(result, ['crash'])
})

/** With all kinds of fault, shrinking takes many more runs. */
const search = { ...scenario, ...byLevel({ push: { faults: WORKFLOW_FAULTS }, full: {} }) }

/** Returns the first violation. */
async function findViolation(bug: Bug) {
  for (let seed = 1; seed <= 10; seed += 1) {
    const { violations } = await simulate(createCheckout(bug), { ...search, seeds: [seed] })
    if (violations[0] !== undefined) return violations[0]
  }
  return assert.fail(`${bug} was not found in 10 seeds`)
}

const BUGS: readonly (readonly [Bug, RegExp])[] = [
  ['releases-wrong-amount', /booked completely.*Look at partner\.release: /s],
  [
    'no-local-compensation',
    /booked completely.*Look at step 'points' of workflow checkout o\d: it committed .*no compensation ran/s,
  ],
  [
    'compensation-throws',
    /shop:checkout\/points does not fail.*RangeError.*checkout\/system\.ts:\d+/s,
  ],
  ['refund-keyed-by-customer', /is stuck\. Step 'charge'.*KEY_MISMATCH/s],
  [
    'refusal-after-pivot',
    /is stuck\. Step 'notify'.*allow\.neverRefused.*business error unsubscribed/s,
  ],
]

for (const [bug, expected] of byLevel({ push: BUGS.slice(0, 1), full: BUGS })) {
  test(`the bug ${bug} is found, shrinks to at most three faults, and replays`, async () => {
    const violation = await findViolation(bug)

    const explained = await explain(createCheckout(bug), search, violation)

    assert.ok(explained !== undefined)
    assert.match(explained.summary.join('\n'), expected)
    assert.ok(explained.faults.length <= 3, explained.faults.join())
    const replayed = await simulate(createCheckout(bug), {
      ...search,
      ...parseReplayArgument(explained.token),
    })
    assert.equal(replayed.violations[0]?.check, violation.check)
  })
}

test('a step in allow.neverRefused is not refused, and the coverage says why', async () => {
  const options = { ...scenario, faults: WORKFLOW_FAULTS }
  const plan = ['workflow-refusal:shop:checkout/notify unsubscribed#0']
  const allow = { neverRefused: ['shop:checkout/notify'] }

  const result = await simulate(createCheckout('refusal-after-pivot'), {
    ...options,
    seeds: 1,
    plan,
    allow,
  })

  assert.deepEqual(result.violations, [])
  assert.match(result.workflows[0]?.steps[4]?.cases[0]?.reason ?? '', /neverRefused/)
  await assert.rejects(
    simulate(createCheckout(), { ...options, allow: { neverRefused: ['shop:chekout/notify'] } }),
    /'shop:chekout\/notify' of an unknown workflow/,
  )
})

test('a refused key stays refused when it is retried, and a key that was sent is never refused', async () => {
  const refusal = 'workflow-refusal:shop:checkout/charge declined#0'
  const again = await runOnce({
    ...scenario,
    plan: [refusal, 'response-loss:shop>partner#1'],
    workload: placeOne,
    finally: {},
  })
  const { trace = [] } = again
  assert.equal(trace.filter((line) => line.endsWith(' forced')).length, 2)
  assert.ok(trace.some((line) => line.includes('with due as')))
  const folded = foldPolling(trace).join('\n')
  assert.doesNotMatch(folded, /with due as/)
  assert.match(folded, /change=step-compensated step=reserve/)

  const sent = await runOnce({
    plan: [refusal],
    workload: async (w) => {
      await w.client(createPartnerContract()).charge({ orderId: 'o0', amount: 5 })
      await placeOne(w)
    },
  })
  assert.deepEqual([sent.violations, sent.faultsFired], [[], {}])
})

async function runOnce(options: SimulateOptions) {
  return simulate(createCheckout(), { ...options, seeds: 1, keepTrace: true })
}

async function placeOne(w: WorkloadContext): Promise<void> {
  await w.client(shop).place({ orderId: 'o0', amount: 5 })
}
