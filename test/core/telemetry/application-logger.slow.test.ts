/** Writes the lines of a process with the real logging libraries. */
import assert from 'node:assert/strict'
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
