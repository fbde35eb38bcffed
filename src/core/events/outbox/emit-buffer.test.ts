import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { contract } from '../../../calls/model/contract.ts'
import { event } from '../../model/event.ts'
import { createEmitter } from './emit-buffer.ts'

test('emit rejects an unknown option and lists the valid ones', () => {
  const { emit } = createEmitter(contract('shop', { sold: event({ payload: z.object({}) }) }))

  // The cast simulates a caller written in plain JavaScript.
  assert.throws(() => emit['sold']?.({}, { delay: '1s', cancelId: 'x' } as never), {
    code: 'HF_EVENT_INVALID',
    message: /unknown option 'cancelId'. Valid options: delay/,
  })
})

test('emit bounds the bytes of a transaction, and a rollback to a savepoint frees them', () => {
  const payload = 'é'.repeat(499_000)
  for (const schema of [z.string(), z.string().refine(async () => true)]) {
    const emitter = createEmitter(contract('shop', { sold: event({ payload: schema }) }))
    const { emit } = emitter
    for (let count = 0; count < 15; count += 1) emit['sold']?.(payload)
    const rollBack = emitter.mark()
    emit['sold']?.(payload)

    assert.throws(() => emit['sold']?.(payload), /more than 16777216 bytes of payloads/)
    rollBack()
    emit['sold']?.(payload)
  }
})
