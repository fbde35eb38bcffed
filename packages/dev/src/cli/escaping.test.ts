/**
 * Untrusted text cannot forge a line or control the terminal in anything that the CLI prints or logs.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { stripVTControlCharacters } from 'node:util'
import { escapeText } from '../../../../src/core/base/errors/escape.ts'
import { TelemetryAggregator } from '../map/index.ts'
import { describeIssues } from '../../../../src/core/model/schema.ts'
import type { TelemetryEvent } from '../../../../src/core/telemetry/events.ts'
import { toEventRecord } from '../../../../src/core/telemetry/event-log.ts'
import { formatEvent } from './dev/format-event.ts'
import { openLogFiles } from './dev/log-files.ts'
import { print } from '../../../../src/cli/output.ts'

const HOSTILE = 'a\r\u001B[2J\u009B\u202E\u2028\0\nb'
const ESCAPED = String.raw`a\r\u001b[2J\u009b\u202e\u2028\u0000\nb`

const undelivered: TelemetryEvent = {
  type: 'event.delivery_failed',
  service: 'orders',
  edge: 'mail<orders',
  event: 'orders.placed',
  id: '1',
  key: HOSTILE,
  attempts: 1,
  retryInMs: undefined,
  error: HOSTILE,
}

const plainLine = (event: TelemetryEvent): string =>
  stripVTControlCharacters(formatEvent(event, 0) ?? '')

test('unsafe characters are escaped once, and ordinary text is kept', () => {
  assert.equal(escapeText(HOSTILE), ESCAPED)
  assert.equal(escapeText(ESCAPED), ESCAPED)
  assert.equal(escapeText('Grüße 👩‍💻 שלום'), 'Grüße 👩‍💻 שלום')
})

test('the dev log escapes error texts and thrown messages', () => {
  const error = new Error(HOSTILE)
  const failed = {
    service: 'orders',
    operation: 'orders.place',
    code: undefined,
    traceId: undefined,
  }

  assert.ok(plainLine(undelivered).endsWith(ESCAPED))
  assert.ok(plainLine({ type: 'error', ...failed, error }).includes(ESCAPED.slice(0, -3)))
})

test('a log file holds escaped JSON with the original value', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-logs-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const logs = openLogFiles(directory)
  logs.write(toEventRecord(undelivered, 0))
  logs.close()

  const line = readFileSync(join(logs.folder, 'orders.jsonl'), 'utf8')

  assert.match(line, /^[ -~]+\n$/)
  assert.partialDeepStrictEqual(JSON.parse(line), { error: HOSTILE })
})

test('print escapes everything but the layout', (t) => {
  const write = t.mock.method(process.stderr, 'write', () => true)

  print(`\t${HOSTILE}\u001B[8m`, process.stderr)

  const expected = `\t${ESCAPED.replace('\\n', '\n')}\\u001b[8m\n`
  assert.deepEqual(write.mock.calls[0]?.arguments, [expected])
})

test('field names in validation errors and names in observed logs are escaped', () => {
  const aggregator = new TelemetryAggregator()
  aggregator.record({ type: 'call.completed', edge: HOSTILE })

  assert.deepEqual([...aggregator.observation().calls.keys()], [ESCAPED])
  assert.equal(describeIssues([{ path: [HOSTILE], message: 'unknown' }]), `${ESCAPED}: unknown`)
})
