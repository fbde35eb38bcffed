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
import type { TelemetryEvent } from '../../../../holdfast/src/telemetry/index.ts'
import { openLogFiles } from './log-files.ts'

test('writes each event immediately, even if its error is not JSON; J2: an unwritable log does not throw', () => {
  const home = mkdtempSync(join(tmpdir(), 'holdfast-logs-'))
  const circular: Record<string, unknown> = { cents: 5n }
  circular['self'] = circular
  try {
    const logs = openLogFiles(home)
    logs.write(errorEvent(new Error('no funds')))
    logs.write(errorEvent(circular))
    const text = readFileSync(join(home, 'logs', 'payments.jsonl'), 'utf8')
    mkdirSync(join(home, 'logs', 'orders.jsonl'))
    logs.write({ ...errorEvent('lost'), service: 'orders' })
    logs.close()

    const [first, second] = text.split('\n').map((line) => JSON.parse(line || 'null') as Line)
    assert.deepEqual([first?.level, first?.type, first?.error.message], [40, 'error', 'no funds'])
    assert.match(JSON.stringify(second?.error), /cents: 5n/)
  } finally {
    rmSync(home, { recursive: true })
  }
})

test('J1: a log filled by earlier runs is rotated after the first write', () => {
  const home = mkdtempSync(join(tmpdir(), 'holdfast-logs-'))
  const full = join(home, 'logs', 'payments.jsonl')
  try {
    const logs = openLogFiles(home)
    writeFileSync(full, '')
    truncateSync(full, 32 * 1024 * 1024)

    logs.write(errorEvent('no funds'))
    logs.write(errorEvent('no card'))
    logs.close()

    assert.ok(existsSync(join(home, 'logs', 'payments.old.jsonl')))
    assert.match(readFileSync(full, 'utf8'), /^\{.*no card.*\}\n$/)
  } finally {
    rmSync(home, { recursive: true })
  }
})

interface Line {
  readonly level: number
  readonly type: string
  readonly error: { readonly message: string }
}

function errorEvent(error: unknown): TelemetryEvent {
  const code = 'HF_HANDLER_FAILED'
  return {
    type: 'error',
    service: 'payments',
    operation: 'payments.charge',
    code,
    error,
    traceId: '0',
  }
}
