import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PrepareContext } from '../../services/model/operation-handler.ts'
import { TimedSignal } from '../base/world/wait.ts'
import { createPrepareContext } from './prepare-context.ts'
import type { Call } from '../../calls/model/call.ts'

const reason = (): Error => new Error('too late')

test('the signal aborts with the request, and a copy of the context has the same signal', () => {
  const timed = new TimedSignal({ reason }, undefined)
  const call = (() => {}) as unknown as Call // This function is never called.
  const context: PrepareContext<{ sku: string }> = createPrepareContext(
    { input: { sku: 'a' } },
    call,
    timed,
    { runtime: {} } as never, // The test uses neither `read` nor `use`.
  )
  const copy = { ...context, more: 1 }

  timed.onTime()

  assert.equal(context.signal.aborted, true)
  assert.equal(copy.signal, context.signal)
  assert.deepEqual(copy.input, { sku: 'a' })
})
