import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Code, type Effect, HoldfastError, isHoldfastError } from '../../base/errors/index.ts'
import type { OutcomeClass } from '../../policy/index.ts'
import { HeldCalls } from './held-calls.ts'
import { type CallResult, type EdgeRuntime, failureFromError } from './types.ts'

// The module reads nothing else of a runtime.
const keyed = { name: 'a>b.charge', isIdempotent: true } as EdgeRuntime
const unkeyed = { name: 'a>b.send', isIdempotent: false } as EdgeRuntime

function failure(code: Code, effect: Effect, outcomeClass: OutcomeClass): CallResult {
  const error = new HoldfastError(code, { detail: 'test', effect })
  return failureFromError(keyed, { attempt: 1 }, error, { class: outcomeClass })
}

/** Sends a command without a key, and then makes a call that has these results in turn. */
async function callAfterUnkeyed(...results: CallResult[]) {
  const held = new HeldCalls({ isBackground: true, wait: () => Promise.resolve(true) })
  await held.call(unkeyed, async () => failure('HF_CALL_TIMEOUT', 'unknown', 'ambiguous'))
  const result = await held.call(keyed, async () => results.shift() ?? assert.fail())
  assert.ok('error' in result)
  return { held, result }
}

test('a call that may have taken effect does not become a definite failure when it is sent again', async () => {
  const { result } = await callAfterUnkeyed(
    failure('HF_OVERRIDE_ACTIVE', 'unknown', 'short-timeout'),
    failure('HF_INPUT_INVALID', 'none', 'local'),
  )
  assert.deepEqual([result.kind, result.error.code], ['unknown', 'HF_INPUT_INVALID'])
})

test('H3: a run that is stopped while it tries to get past an override must not start again', async () => {
  const { held, result } = await callAfterUnkeyed(
    failure('HF_OVERRIDE_ACTIVE', 'none', 'local'),
    failure('HF_CALL_NOT_SENT', 'none', 'cancelled'),
  )
  assert.ok(isHoldfastError(held.end(result.error), 'HF_OVERRIDE_UNSAFE_RETRY'))
})

test('H5: a waiting call outlasts a restart of its callee, and a long outage leaves its run to an operator', async () => {
  const paused = failure('HF_OVERRIDE_ACTIVE', 'none', 'local')
  const down = failure('HF_CALL_NOT_SENT', 'none', 'not-sent')
  const restart = await callAfterUnkeyed(
    paused,
    down,
    paused,
    failure('HF_INPUT_INVALID', 'none', 'local'),
  )
  assert.equal(restart.result.error.code, 'HF_INPUT_INVALID')

  const { held, result } = await callAfterUnkeyed(
    paused,
    ...Array.from({ length: 300 }, () => down),
  )
  assert.ok(
    isHoldfastError(held.end(new AggregateError([result.error])), 'HF_OVERRIDE_UNSAFE_RETRY'),
  )
})
