/**
 * Tests that each rule of `holdfast conform` can fail, and that none passes without evidence.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loyalty } from '../../../examples/interop/loyalty/contract.ts'
import { parseOrigin } from '../../../packages/dev/src/cli/conform/conform.ts'
import { NoResponse, probe, type ProbeIds } from '../../../packages/dev/src/conform/index.ts'
import {
  fail,
  HandwrittenService,
  type Mistake,
  rulesWith,
} from '../../support/handwritten-service.ts'

const FAILING_RULES: readonly (readonly [Mistake, ...string[]])[] = [
  ['ignores keys', 'duplicate-key', 'concurrent-key'],
  ['recomputes a replay', 'duplicate-key'],
  ['takes no lock', 'concurrent-key', 'concurrent-compensation', 'concurrent-event'],
  ['ignores a changed input', 'reused-key'],
  ['forgets an early compensation', 'overtaking-compensation'],
  ['undoes twice', 'compensation', 'concurrent-compensation'],
  ['undoes a refused call', 'compensated-error'],
  [
    'omits holdfast-undone',
    'compensation',
    'overtaking-compensation',
    'concurrent-compensation',
    'compensated-error',
  ],
  ['ignores deadlines', 'expired-deadline'],
  ['commits after its timeout', 'expired-deadline'],
  ['ignores event IDs', 'redelivered-event', 'concurrent-event', 'event-batch'],
  ['stops a batch at a duplicate', 'event-batch'],
  ['skips a failure in a batch', 'event-batch'],
  ['reports a rolled-back event as done', 'event-batch'],
  ['reports an invalid event as done', 'event-batch'],
  ['reports an event behind a failure as done', 'event-batch'],
  ['misspells a result', 'event-batch'],
  ['trusts the caller header', 'client-certificate'],
  ['accepts any caller', 'undeclared-caller', 'client-certificate'],
  ['crashes on invalid input', 'invalid-input'],
  ['renames an output field', 'success'],
  ['renames a business error', 'business-error', 'compensated-error'],
]

for (const [mistake, ...rules] of FAILING_RULES) {
  test(`a service that ${mistake} fails only ${rules.join(', ')}`, async () => {
    assert.deepEqual(rulesWith('failed', await new HandwrittenService(mistake).conform()), rules)
  })
}

const input = ({ subject, id }: ProbeIds) => ({ orderId: id, customer: subject, points: 5 })

for (const [name, measure, reason] of [
  ['is constant', async () => 7, /returned 7, 7 and 7/],
  [
    'only shows that there was an effect',
    async (balance: number) => Number(balance < 100),
    /returned 0, 1 and 1/,
  ],
  ['is not an integer', async () => NaN, /not an integer/],
  ['throws', async () => Promise.reject(new Error('no table')), /no table/],
  ['hangs', async () => new Promise<number>(() => {}), /took more than/],
] as const) {
  test(`no rule passes with a measure that ${name}`, async () => {
    const service = new HandwrittenService()
    const probes = [
      probe(loyalty.redeem, {
        input,
        measure: async ({ subject }) => measure(service.balanceOf(subject)),
      }),
    ]

    const results = await service.conform({ probes })

    assert.deepEqual(
      results.filter(({ status }) => status !== 'not-observed'),
      [],
    )
    assert.match(results[0]?.detail ?? '', reason)
  })
}

test('without a measure, a wrong response still fails and nothing passes', async () => {
  const probes = [probe(loyalty.redeem, { input })]

  const results = await new HandwrittenService('ignores deadlines').conform({ probes })

  assert.deepEqual(rulesWith('failed', results), ['expired-deadline'])
  assert.deepEqual(rulesWith('passed', results), [])
})

for (const [name, send] of [
  ['denies every caller', async () => fail('HF_CALLER_DENIED')],
  ['rejects every input', async () => fail('HF_INPUT_INVALID')],
  ['is overloaded', async () => fail('HF_OVERLOADED')],
  ['closes every connection', async () => Promise.reject(new NoResponse('reset', true))],
] as const) {
  test(`a service that ${name} passes no rule`, async () => {
    assert.deepEqual(rulesWith('passed', await new HandwrittenService().conform({ send })), [])
  })
}

test('certificates are not observed without TLS, and a skipped rule does not pass', async () => {
  const skip = ['loyalty.redeem:reused-key']

  const results = await new HandwrittenService().conform({ usesTls: false, skip })

  assert.deepEqual(rulesWith('not-observed', results), ['client-certificate'])
  assert.deepEqual(rulesWith('skipped', results), ['reused-key'])
})

test('an unknown service, an unused probe and an unknown rule are rejected', async () => {
  for (const options of [
    { service: 'kiosk' },
    { probes: [probe(loyalty.refund, { input })] },
    { skip: ['duplicate'] },
  ])
    await assert.rejects(new HandwrittenService().conform(options), { code: 'HF_USAGE' })
})

test('an address that is not local needs confirmation', () => {
  for (const host of ['localhost:1', '127.0.0.2', '[::1]:1']) parseOrigin(`http://${host}`, false)
  for (const host of ['10.0.0.1', 'localhost.example', '127.0.0.1.example', '[::2]']) {
    assert.throws(() => parseOrigin(`https://${host}`, false), /is not on this machine/)
    parseOrigin(`https://${host}`, true)
  }
  for (const url of ['localhost:1', 'http://localhost@example.com', 'http://localhost/api'])
    assert.throws(() => parseOrigin(url, true), /must be an origin/)
})
