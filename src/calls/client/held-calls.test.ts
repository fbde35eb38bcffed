import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import type { Code, Effect } from '../../core/base/errors/code.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { HeldCalls } from './held-calls.ts'
import { type CallResult, type EdgeRuntime, failureFromError } from './types.ts'

// `failureFromError` reads nothing else of a runtime.
const runtime = { name: 'a>b.charge' } as EdgeRuntime

function failure(code: Code, effect: Effect): CallResult {
  const error = new HoldfastError(code, { detail: 'test', effect })
  return failureFromError(runtime, { attempt: 1 }, error, { class: 'local' })
}

for (const [name, effect, otherCode, expected] of [
  ['is sent again after another call has passed', 'none', 'HF_CALL_FAILED', 2],
  ['is not sent again if the other calls were rejected too', 'none', 'HF_OVERRIDE_ACTIVE', 1],
  ['is not sent again if it may have taken effect', 'unknown', 'HF_CALL_FAILED', 1],
] as const) {
  test(`a call that an override rejects ${name}`, async () => {
    const held = new HeldCalls()
    const rejection = failure('HF_OVERRIDE_ACTIVE', effect)
    const send = mock.fn(async () => rejection)
    const [result] = await Promise.all([
      held.call(send),
      held.call(() => setImmediate(failure(otherCode, 'none'))),
    ])
    assert.deepEqual([result, send.mock.callCount()], [rejection, expected])
  })
}
