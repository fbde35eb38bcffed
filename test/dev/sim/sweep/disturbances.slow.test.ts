/** Each kind of disturbance finds a bug that is planted in an Express application, and passes it without the bug. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatSweep } from '../../../../packages/dev/src/sim/index.ts'
import { byLevel } from '../../../support/level.ts'
import { createShop, FLOWS } from './shop.ts'
import { sweepSome } from './sweep-some.ts'

type Bug = readonly [bug: string, flow: keyof typeof FLOWS, disturbance: RegExp, detail: RegExp]

const BUGS: readonly Bug[] = [
  ['no-guard', 'buy', /confirm .* is sent twice/, /the rows of shop.orders differ/],
  [
    'no-pivot',
    'buy',
    /'(finish|charge)' of checkout fails for good/,
    /nothing has undone the call bank/,
  ],
  ['keeps-stock', 'buy', /No request follows POST \/orders/, /shop.items.stock is still off by -1/],
  ['memory', 'buy', /sign-in .* restarts/, /the flow has thrown .* It expected 201, and got 4/],
  [
    'shared-key',
    'review',
    /Nothing is disturbed/,
    /two different calls have the idempotency key 'tea'/,
  ],
]

/** A finding takes a dozen runs, and other tests of the sweep find a bug with each of these kinds of disturbance. */
const FURTHER_BUGS: readonly Bug[] = [
  ['no-key', 'buy', /crashes after the call bank/, /the effects at bank.example differ/],
  ['no-key', 'buy', /response to the call bank.* is lost/, /the effects at bank.example differ/],
  ['ignores-status', 'buy', /the call bank.* gets a 503/, /the effects at bank.example differ/],
  [
    'no-pivot',
    'buy',
    /cancellation arrives at the step '(charge|confirmation)'/,
    /nothing has undone the call bank/,
  ],
  [
    'trusts-timeout',
    'buy',
    /while the timer .* before `update orders.*'close'/,
    /every serial order/,
  ],
  [
    'oversells',
    'sellOut',
    /3\) arrives while POST \/orders .* before `update items/,
    /every serial order/,
  ],
  [
    'dual-write',
    'review',
    /1\), the process crashes after the (call files|commit of `insert)/,
    /shop.items/,
  ],
  ['dual-write', 'review', /1\), the response to the commit of `insert/, /shop.items/],
  ['dual-write', 'review', /During .*1\), the database disconnects/, /shop.items/],
  ['lost-update', 'review', /2\) arrives while the work .* before `update items/, /shop.items/],
]

for (const [bug, flow, disturbance, detail] of byLevel({
  push: BUGS,
  full: [...BUGS, ...FURTHER_BUGS],
})) {
  test(`the bug ${bug} is found by ${disturbance}`, async () => {
    const result = await sweepSome(
      { scenario: createShop({ [flow]: FLOWS[flow] }, bug) },
      disturbance,
    )
    const [finding] = result.findings
    assert.ok(finding, formatSweep(result, String))
    assert.match(finding.disturbance, disturbance)
    assert.match(finding.detail, detail)
    // A restart happens at no line, and no other line may stand in for it.
    assert.match(finding.line ?? 'none', bug === 'memory' ? /^none$/ : /^shop\/server\.ts:\d+/)
  })
}

test('the correct application passes, with its random codes, uploads under new names and a best-effort call', async () => {
  const oneOfEachKind = [
    /confirm .* is sent twice/,
    /crashes after the call bank/,
    /1\), the process crashes after the call files/,
    /'charge' of checkout fails for good/,
    /sign-in .* restarts/,
    /2\) arrives while the work .* before `update items/,
    /while the timer .* before `update orders.*'close'/,
  ]
  const { flows, wanted } = byLevel({
    push: {
      flows: { buy: FLOWS.buy, review: FLOWS.review },
      wanted: new RegExp(oneOfEachKind.map(({ source }) => source).join('|')),
    },
    full: { flows: FLOWS, wanted: /./ },
  })
  const result = await sweepSome({ scenario: createShop(flows) }, wanted)
  assert.deepEqual([result.findings, result.unchecked], [[], []], formatSweep(result, String))
  const { webhook: _, ...kinds } = result.disturbances
  for (const [kind, { run }] of Object.entries(kinds)) assert.ok(run > 0, kind)
})
