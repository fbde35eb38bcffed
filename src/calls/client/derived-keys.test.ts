import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import type { CallOptions } from '../model/call.ts'
import { command, contract } from '../model/contract.ts'
import { edge } from '../model/edge.ts'
import { IdempotencyKeyDeriver } from './derived-keys.ts'
import { internalOptionsOf } from './internal-options.ts'

const { pay } = edge(
  contract('bank', { pay: command({ input: z.object({}), idempotencyKey: 'from-caller' }) }),
  { deadline: '1s', only: 'all' },
)

/** Returns the options of each call in one run of a handler. */
function run(...calls: readonly CallOptions[]): readonly CallOptions[] {
  const keys = new IdempotencyKeyDeriver({ scope: 'job', id: '1' })
  return calls.map((options) => keys.withKey(pay, {}, options))
}

test('only a key that Holdfast derives is marked as generated', () => {
  const marks = run({}, { idempotencyKey: 'forwarded' }).map(internalOptionsOf)

  assert.deepEqual(marks, [{ isKeyGenerated: true, isKeyTransient: false }, {}])
})

test("transience-follows-the-handler: a derived key is transient only if the handler's key is", () => {
  const marks = ([undefined, 'generated', 'webhook', 'transient'] as const).map((origin) => {
    const keys = new IdempotencyKeyDeriver({ scope: 'call:shop.buy', id: '1', origin })
    return internalOptionsOf(keys.withKey(pay, {}, {})).isKeyTransient
  })

  assert.deepEqual(marks, [false, false, false, true])
})

test('named-principals-get-distinct-keys: calls for different principals keep their own keys in any order', () => {
  const [ada, ben] = [{ principal: { id: 'ada' } }, { principal: { id: 'ben' } }]

  assert.deepEqual(run(ada, ben), run(ben, ada).toReversed())
})
