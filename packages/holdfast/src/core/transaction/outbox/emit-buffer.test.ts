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
