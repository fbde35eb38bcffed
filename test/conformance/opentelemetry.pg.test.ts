/**
 * Tests tracing and logging on real ports: sampling, an application's own SDK, and
 * the lines that a production process prints.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { context, trace } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace'
import { type FinishedSpan, withPrepare } from 'holdfast'
import {
  client,
  contract,
  createClient,
  edge,
  query,
  serve,
  service,
  sql,
  system,
} from 'holdfast/services'
import { wrap } from 'holdfast/calls'
import { z } from 'zod'
import { freshPostgresUrl } from '../support/databases.ts'
import { assertComplete, pathsTo } from '../support/spans.ts'
import { COMPILE_CACHE } from '../support/node-options.ts'

const database = sql({ migrations: new URL('../dev/sim/bank/migrations/', import.meta.url) })
const nothing = { input: z.object({}), output: z.int() }
const back = contract('back', { get: query(nothing) })
const front = contract('front', { get: query({ ...nothing, http: { route: 'GET /get' } }) })
const toBack = edge(back, { only: 'all', deadline: '30s' })
const toFront = edge(front, { only: 'all', deadline: '60s' })

async function inSpan<T>(name: string, work: () => Promise<T>): Promise<T> {
  return trace
    .getTracer('app')
    .startActiveSpan(name, async (span) => work().finally(() => span.end()))
}

const pair = system('pair', {
  clients: [client('script', { uses: [toFront] })],
  services: [
    service(front, database, {
      uses: [toBack],
      authorize: { get: 'anyone' },
      handlers: {
        get: withPrepare(
          async ({ call }) => inSpan('own work', async () => call(toBack.get, {})),
          ({ prepared }) => prepared,
        ),
      },
    }),
    service(back, database, {
      handlers: { get: async ({ tx }) => (await tx.query('select 1')).rowCount },
    }),
  ],
})

async function start(variables: Readonly<Record<string, string>> = {}) {
  const spans: FinishedSpan[] = []
  const running = await serve(pair, {
    environment: {
      PORT: '0',
      HOLDFAST_INTERNAL_HOST: '127.0.0.1',
      HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
      DATABASE_URL: await freshPostgresUrl(),
      ...variables,
    },
    onSpan: (span) => spans.push(span),
    onLog: () => {},
  })
  const call = createClient({ name: 'script', urls: { front: running.services[0]?.origin ?? '' } })
  return {
    spans,
    running,
    call: async () => call(toFront.get, {}),
    get: async (headers = {}) => {
      const response = await fetch(`${running.origin}/get`, { headers })
      await response.arrayBuffer()
      return response
    },
    async [Symbol.asyncDispose]() {
      await call.close()
      await running.drain()
    },
  }
}

test('without an SDK, onSpan receives the whole trace', async () => {
  await using pairs = await start()

  // The client has no tracer, so the first service starts the root span.
  await pairs.call()
  await pairs.running.drain()

  assertComplete(pairs.spans)
  assert.equal(
    pathsTo(pairs.spans, 'SELECT').at(-1),
    'front/get > call back.get > back/get > back/get > SELECT',
  )
})

test('a public client cannot force sampling, and each sampled trace is complete', async () => {
  await using pairs = await start({
    OTEL_TRACES_SAMPLER: 'parentbased_traceidratio',
    OTEL_TRACES_SAMPLER_ARG: '0.5',
  })
  const traceId = `${'a'.repeat(16)}${'0'.repeat(15)}1`

  for (let n = 0; n < 60; n += 1)
    await pairs.get({ traceparent: `00-${traceId}-${'b'.repeat(16)}-01` })
  await pairs.running.drain()

  assertComplete(pairs.spans)
  const roots = pairs.spans.filter(({ parentSpanId }) => parentSpanId === undefined)
  assert.ok(roots.length > 0 && roots.length < 60, `${roots.length} of 60 were sampled`)
  assert.ok(roots.every((span) => span.name === 'GET /get' && span.traceId !== traceId))
})

test('invalid variables are reported together', async () => {
  const environment = { HOLDFAST_LOG_LEVEL: 'loud', HOLDFAST_LOG_OUTPUT: 'some' }

  await assert.rejects(serve(pair, { environment }), {
    code: 'HF_CONFIG_INVALID',
    message: /LOG_LEVEL.*LOG_OUTPUT/,
  })
})

/** Records a request in the same way as the instrumentation of undici. */
const instrument = (): void => trace.getTracer('undici').startSpan('duplicate').end()

test("an application's SDK is joined in both directions, even if it is registered late", async (t) => {
  await using pairs = await start()
  const exporter = new InMemorySpanExporter()
  trace.setGlobalTracerProvider(
    new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }),
  )
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
  subscribe('undici:request:create', instrument)
  t.after(() => {
    unsubscribe('undici:request:create', instrument)
    trace.disable()
    context.disable()
  })
  const wrapped = wrap(toBack, { get: async () => inSpan('driver', async () => 1) })

  await inSpan('job', async () => Promise.all([pairs.call(), wrapped.get({})]))
  await pairs.running.drain()

  const spans = exporter.getFinishedSpans().map((span) => ({
    ...(pairs.spans[0] ?? assert.fail('onSpan receives the spans too')),
    ...span.spanContext(),
    name: span.name,
    parentSpanId: span.parentSpanContext?.spanId ?? '',
  }))
  assert.equal(
    pathsTo(spans, 'SELECT').at(-1),
    'job > call front.get > front/get > front/get > own work > call back.get > back/get > back/get > SELECT',
  )
  assert.deepEqual(pathsTo(spans, 'driver'), ['job > call back.get > back/get > driver'])
  assert.deepEqual(pathsTo(spans, 'duplicate'), [])
})

test('in production, handlers and the framework write JSON lines without any setup', async () => {
  const program = `
    import { serve } from 'holdfast/services'
    import { tracedShop } from './test/support/traced-shop.ts'
    const running = await serve(tracedShop)
    const headers = { 'content-type': 'application/json', 'idempotency-key': 'k' }
    const post = (body) => fetch(running.origin + '/place', { method: 'POST', headers, body })
    await post('{}')
    for (let n = 0; n < 20 && !(await post('{"id":"o1"}')).ok; n += 1);
    await running.drain()`
  const env = {
    ...COMPILE_CACHE,
    NODE_ENV: 'production',
    HOLDFAST_ALLOW_PLAINTEXT: 'true',
    HOLDFAST_RELEASE: 'v7',
    HOLDFAST_SHUTDOWN_DELAY_MS: '0',
    PORT: '0',
    HOLDFAST_INTERNAL_HOST: '127.0.0.1',
    DATABASE_URL: await freshPostgresUrl(),
  }
  const flags = ['--conditions=holdfast-src', '--input-type=module', '--eval', program]

  const { stdout } = await promisify(execFile)(process.execPath, flags, { env })

  const lines = stdout
    .trim()
    .split('\n')
    .map((line): Record<string, string> => JSON.parse(line))
  for (const message of ['command', 'request failed']) {
    const line = lines.find(({ msg }) => msg === message) ?? assert.fail(stdout)
    assert.deepEqual(
      [line['service'], line['operation'], line['caller']],
      ['shop', 'shop.place', 'public'],
    )
    assert.match(`${line['trace_id']} ${line['span_id']}`, /^[0-9a-f]{32} [0-9a-f]{16}$/)
  }
  assert.ok(lines.every(({ release }) => release === 'v7'))
  assert.ok(lines.some(({ msg, level }) => msg === 'service stopped' && level === 'info'))
})
