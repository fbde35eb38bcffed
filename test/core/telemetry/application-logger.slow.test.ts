/** Where the lines of a process go: to the real logging libraries, or by default to its output. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { Console } from 'node:console'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { Logger } from '@nestjs/common'
import type { InstrumentListeners } from 'holdfast'
import pino from 'pino'
import winston from 'winston'
import { Instruments } from '../../../src/core/telemetry/process/instruments.ts'

function logWith(listeners: InstrumentListeners): void {
  const service = 'orders'
  const { onTelemetry } = new Instruments({ environment: {}, ...listeners })
  onTelemetry({ type: 'lifecycle', service, phase: 'ready', detail: '' })
  const detail = 'postgres://app:hunter2@db is down'
  onTelemetry({
    type: 'job',
    service,
    job: 'letter',
    id: 'j1',
    change: 'failed',
    detail,
    traceId: 't1',
  })
}

const FIELDS = { service: 'billing', holdfast_service: 'orders', id: 'j1', trace_id: 't1' }
const TEXT = /service ready[^]*job failed[^]*id.*'j1'/

async function capture(
  create: (stream: PassThrough) => InstrumentListeners['logger'],
): Promise<string> {
  const stream = new PassThrough()
  logWith({ logger: create(stream) })
  await setImmediate()
  const text = String(stream.read(stream.readableLength))
  assert.doesNotMatch(text, /hunter2/)
  return text
}

test('pino receives the message and the fields, and keeps its own', async () => {
  const text = await capture((stream) => pino(stream).child({ service: 'billing' }))

  assert.partialDeepStrictEqual(JSON.parse(text.split('\n')[1] ?? ''), {
    level: 50,
    msg: 'job failed',
    ...FIELDS,
  })
})

test('winston receives the message and the fields, and keeps its own', async () => {
  const text = await capture((stream) =>
    winston.createLogger({
      defaultMeta: { service: 'billing' },
      transports: new winston.transports.Stream({ stream }),
    }),
  )

  assert.partialDeepStrictEqual(JSON.parse(text.split('\n')[1] ?? ''), {
    level: 'error',
    message: 'job failed',
    ...FIELDS,
  })
})

test('a console prints the message before the fields', async () => {
  assert.match(await capture((stream) => new Console(stream)), TEXT)
})

test("NestJS's logger prints one entry for each line, under its own context", (t) => {
  const written: string[] = []
  for (const stream of [process.stdout, process.stderr])
    t.mock.method(stream, 'write', (text: string) => written.push(text) > 0)
  logWith({ logger: new Logger('Holdfast') })
  t.mock.restoreAll()

  assert.deepEqual(
    written.map((each) => /(LOG|ERROR).*\[Holdfast\]/.exec(each)?.[1]),
    ['LOG', 'ERROR'],
  )
  assert.match(written.join(''), TEXT)
})

test('a logger that throws or rejects does not keep a line from other listeners', async () => {
  const messages: string[] = []
  const logger = { info: () => assert.fail(), warn() {}, error: async () => assert.fail() }
  logWith({ logger, onLog: ({ message }) => void messages.push(message) })
  await setImmediate()

  assert.deepEqual(messages, ['service ready', 'job failed'])
})

test('an object that is not a logger is refused', () => {
  assert.throws(() => logWith({ logger: { warn() {}, error() {} } }), { code: 'HF_CONFIG_INVALID' })
})

const SOURCE = new URL('../../../src/', import.meta.url)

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
