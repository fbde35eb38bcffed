import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withEventLog } from './event-log.ts'
import type { LogRecord } from './log.ts'

test('a flood of one message is limited and counted, and does not hide a dead letter', () => {
  let [nowMs, passedOn] = [0, 0]
  const records: LogRecord[] = []
  const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs }
  const listener = withEventLog(
    () => (passedOn += 1),
    { level: 'info', write: (each) => records.push(each) },
    clock,
  )
  const failure = {
    type: 'event.delivery_failed',
    service: 'a',
    edge: 'a>b',
    event: 'a.paid',
    id: '1',
    key: 'ada@example.com',
    attempts: 1,
    retryInMs: 5,
    error: 'HF_HANDLER_FAILED',
  } as const

  for (let n = 0; n < 250; n += 1) listener(failure)
  listener({ ...failure, retryInMs: undefined })
  nowMs = 1_000
  listener(failure)

  assert.deepEqual([passedOn, records.length], [252, 102])
  assert.deepEqual([records[100]?.level, records[100]?.message], ['error', 'event dead-lettered'])
  assert.equal(records[101]?.fields['suppressed'], 150)
  assert.doesNotMatch(JSON.stringify(records), /ada@/)
})
