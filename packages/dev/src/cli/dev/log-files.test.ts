import assert from 'node:assert/strict'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { LogRecord } from '../../../../../src/core/telemetry/log.ts'
import { toEventRecord } from '../../../../../src/core/telemetry/event-log.ts'
import { openLogFiles } from './log-files.ts'

test('writes each event immediately, even if its error is not JSON; log-failure-stops-nothing: an unwritable log does not throw', () => {
  const home = mkdtempSync(join(tmpdir(), 'holdfast-logs-'))
  const circular: Record<string, unknown> = { cents: 5n }
  circular['self'] = circular
  try {
    const logs = openLogFiles(home)
    logs.write(errorRecord(new Error('no funds')))
    logs.write(errorRecord(circular))
    const text = readFileSync(join(home, 'logs', 'payments.jsonl'), 'utf8')
    mkdirSync(join(home, 'logs', 'orders.jsonl'))
    logs.write({ ...errorRecord('lost'), service: 'orders' })
    logs.close()

    const [first, second] = text.split('\n').map((line) => JSON.parse(line || 'null') as Line)
    assert.deepEqual(
      [first?.level, first?.event_type, first?.error.message],
      ['error', 'error', 'no funds'],
    )
    assert.match(JSON.stringify(second?.error), /"cents":"5"/)
  } finally {
    rmSync(home, { recursive: true })
  }
})

test('log-size-is-bounded: a log filled by earlier runs is rotated after the first write', () => {
  const home = mkdtempSync(join(tmpdir(), 'holdfast-logs-'))
  const full = join(home, 'logs', 'payments.jsonl')
  try {
    const logs = openLogFiles(home)
    writeFileSync(full, '')
    truncateSync(full, 32 * 1024 * 1024)

    logs.write(errorRecord('no funds'))
    logs.write(errorRecord('no card'))
    logs.close()

    assert.ok(existsSync(join(home, 'logs', 'payments.old.jsonl')))
    assert.match(readFileSync(full, 'utf8'), /^\{.*no card.*\}\n$/)
  } finally {
    rmSync(home, { recursive: true })
  }
})

test("durations are rounded, and a handler's fields cannot pose as an event", (t) => {
  const home = mkdtempSync(join(tmpdir(), 'holdfast-logs-'))
  t.after(() => rmSync(home, { recursive: true }))
  const call = {
    type: 'call.completed',
    service: 'orders',
    edge: 'orders>payments.hold',
    outcome: 'ok',
    code: undefined,
    degraded: undefined,
    attempts: 1,
    durationMs: 487.1670020000019,
    traceId: '0',
  } as const
  const logs = openLogFiles(home)
  logs.write(toEventRecord(call, 0))
  const fields = { ...call, event_type: call.type }
  logs.write({ timeMs: 0, level: 'info', message: 'held', service: 'orders', fields })
  logs.close()

  const [event, logged]: Partial<Line>[] = readFileSync(join(logs.folder, 'orders.jsonl'), 'utf8')
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))

  assert.partialDeepStrictEqual(event, { event_type: call.type, durationMs: 487.167 })
  assert.equal(logged?.event_type, undefined)
})

interface Line {
  readonly level: string
  readonly event_type: string
  readonly error: { readonly message: string }
}

function errorRecord(error: unknown): LogRecord {
  const source = { service: 'payments', operation: 'payments.charge', traceId: '0' }
  return toEventRecord({ type: 'error', ...source, code: 'HF_HANDLER_FAILED', error }, 0)
}
