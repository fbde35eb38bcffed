import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createLogFilter, withEventLog } from './event-log.ts'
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

  for (let n = 0; n < 250; n += 1) listener({ ...failure, error: `trace ${n}` })
  listener({ ...failure, retryInMs: undefined })
  nowMs = 1_000
  listener(failure)

  assert.deepEqual([passedOn, records.length], [252, 102])
  assert.deepEqual([records[100]?.level, records[100]?.message], ['error', 'event dead-lettered'])
  assert.equal(records[101]?.fields['suppressed'], 150)
  assert.doesNotMatch(JSON.stringify(records), /ada@/)
})

/** Returns a listener at the level `info`, its time and records, and its lines as `level message`. */
function createLog() {
  const state = { nowMs: 0, records: new Array<LogRecord>() }
  const clock = { monotonicMs: () => state.nowMs, wallMs: () => state.nowMs }
  const log = withEventLog(
    () => {},
    { level: 'info', write: (each) => state.records.push(each) },
    clock,
  )
  return {
    log,
    state,
    lines: () => state.records.map(({ level, message }) => `${level} ${message}`),
  }
}

test('a loop that keeps failing is logged once per minute, and does not hide another error', () => {
  const { log, state } = createLog()
  const source = {
    type: 'error',
    service: 'a',
    operation: 'relay',
    code: undefined,
    traceId: undefined,
  } as const

  for (; state.nowMs <= 60_000; state.nowMs += 2_000) log({ ...source, error: new Error('down') })
  log({ ...source, error: new Error('other') })

  assert.deepEqual(
    state.records.map(({ fields }) => fields['suppressed']),
    [undefined, 29, undefined],
  )
})

test('a circuit breaker is logged when it opens and closes, and not for each failed probe', () => {
  const { log, lines } = createLog()
  const states = ['closed', 'open', 'half-open', 'open', 'half-open', 'closed'] as const

  for (const [index, to] of states.slice(1).entries())
    log({ type: 'breaker', service: 'a', edge: 'a>b.get', from: states[index] ?? to, to })

  assert.deepEqual(lines(), ['warn circuit breaker open', 'info circuit breaker closed'])
})

test('a held subscription is logged once per minute', () => {
  const filter = createLogFilter({ monotonicMs: () => 0, wallMs: () => 0 })
  const held = {
    type: 'event.delivery_failed',
    service: 'a',
    edge: 'a>b',
    event: 'a.paid',
    id: '1',
    key: '',
    attempts: 0,
    retryInMs: 1_000,
    error: 'HF_OVERRIDE_ACTIVE: paused',
  } as const

  const verdicts = [held, held, { ...held, event: 'a.placed' }].map((each) => filter(each))

  assert.deepEqual(
    verdicts.map(({ suppressed }) => suppressed),
    [0, -1, 0],
  )
})
