import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AskContext, Call } from '../../model/index.ts'
import { TimedSignal } from '../../world/index.ts'
import { askContext } from './prepare-context.ts'

const reason = (): Error => new Error('too late')

test('the signal aborts with the request, and a copy of the context has it, too', () => {
  const timed = new TimedSignal({ reason }, undefined)
  const call = (() => {}) as unknown as Call // nobody calls
  const questioner: AskContext<{ sku: string }> = askContext({ sku: 'a' }, call, timed)
  const copy = { ...questioner, more: 1 }

  timed.onTime()

  assert.equal(questioner.signal.aborted, true)
  assert.equal(copy.signal, questioner.signal)
  assert.deepEqual(copy.input, { sku: 'a' })
})
