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
import type { Fact } from '../../../../holdfast/src/telemetry/index.ts'
import { logFiles } from './log-files.ts'

test('each fact is one line at once, also where what was thrown is no JSON; J2: a lost log stops nobody', () => {
  const home = mkdtempSync(join(tmpdir(), 'holdfast-logs-'))
  const turning: Record<string, unknown> = { cents: 5n }
  turning['self'] = turning
  try {
    const logs = logFiles(home)
    logs.write(failedWith(new Error('no funds')))
    logs.write(failedWith(turning))
    const text = readFileSync(join(home, 'logs', 'payments.jsonl'), 'utf8')
    mkdirSync(join(home, 'logs', 'orders.jsonl'))
    logs.write({ ...failedWith('lost'), service: 'orders' })
    logs.close()

    const [first, second] = text.split('\n').map((line) => JSON.parse(line || 'null') as Line)
    assert.deepEqual([first?.level, first?.fact, first?.error.message], [40, 'failed', 'no funds'])
    assert.match(JSON.stringify(second?.error), /cents: 5n/)
  } finally {
    rmSync(home, { recursive: true })
  }
})

test('J1: a log that earlier runs have filled is replaced after the first line of this one', () => {
  const home = mkdtempSync(join(tmpdir(), 'holdfast-logs-'))
  const full = join(home, 'logs', 'payments.jsonl')
  try {
    const logs = logFiles(home)
    writeFileSync(full, '')
    truncateSync(full, 32 * 1024 * 1024)

    logs.write(failedWith('no funds'))
    logs.write(failedWith('no card'))
    logs.close()

    assert.ok(existsSync(join(home, 'logs', 'payments.old.jsonl')))
    assert.match(readFileSync(full, 'utf8'), /^\{.*no card.*\}\n$/)
  } finally {
    rmSync(home, { recursive: true })
  }
})

interface Line {
  readonly level: number
  readonly fact: string
  readonly error: { readonly message: string }
}

function failedWith(error: unknown): Fact {
  const code = 'HF_HANDLER_FAILED'
  return { fact: 'failed', service: 'payments', work: 'payments.charge', code, error, traceId: '0' }
}
