import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatHistory } from './format-history.ts'

test('only an attempt that has split its batch is marked as not counted', () => {
  const failure = { startedAtMs: 0, code: 'HF_HANDLER_FAILED', message: 'broken' } as const

  const lines = formatHistory([
    { ...failure, attempt: 1, batchLimit: 1 },
    { ...failure, attempt: 2 },
  ])

  assert.match(lines.filter((line) => line.includes('not counted')).join(), /^ +#1 [^#]+$/)
})
