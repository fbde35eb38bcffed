import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HoldfastError } from '../base/errors/error.ts'
import { problemReply } from './problem-details.ts'

function publicBody(code: 'HF_HANDLER_FAILED' | 'HF_DB_FULL'): string {
  const error = new HoldfastError(code, { detail: 'hidden' })
  return Buffer.from(problemReply(error, 'trace', { isPublic: true }).body).toString()
}

test('a public client is told to retry later only if waiting can help', () => {
  assert.match(publicBody('HF_HANDLER_FAILED'), /"fix":"The same request may fail again/)
  assert.match(publicBody('HF_DB_FULL'), /"fix":"Retry later/)
})
