/**
 * Outside production, an error response referred to the service log, but nothing was logged.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'

const SOURCE = new URL('../../../../src/', import.meta.url)

/** Reports an error and a lifecycle event in a new process, and returns the logged messages. */
function listLogged(options: string): readonly string[] {
  const script = `import { Instruments } from '${SOURCE.href}core/telemetry/process/instruments.ts'
    const instruments = new Instruments({ environment: { NODE_ENV: '' }, ${options} })
    instruments.onTelemetry({ type: 'lifecycle', service: 'a', phase: 'ready' })
    instruments.onTelemetry({ type: 'error', service: 'a', code: 'HF_DB_UNREACHABLE', error: new Error('down'), traceId: 'abc' })
    await instruments.close()`
  const args = ['--input-type=module', '-e', script]
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
  assert.equal(status, 0, stderr)
  const lines = stdout.split('\n').filter((line) => line !== '')
  return lines.map((line) => JSON.parse(line)).map(({ msg, trace_id: id }) => `${msg} ${id}`)
}

test('without NODE_ENV, errors are logged with their trace, and other events are not', () => {
  assert.deepEqual(listLogged(''), ['operation failed abc'])
})

test('a program that receives the events itself gets no additional output', () => {
  assert.deepEqual(listLogged('onTelemetry() {}'), [])
})

test("the admin API's own listeners do not hide errors", () => {
  assert.deepEqual(listLogged('onTelemetry() {}, own: {}'), ['operation failed abc'])
})
