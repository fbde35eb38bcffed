/**
 * Runs `examples/interop` under `holdfast dev`, with its Go program, its Python service and Kafka.
 */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { resolve } from 'node:path'
import { test, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { ensureCertificates } from '../../packages/dev/src/cli/certs/dev-certificates.ts'
import { type Collector, startCollector } from '../support/collector.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { startDev } from '../support/dev-process.ts'
import { eventually } from '../support/eventually.ts'
import { buildGoProgram } from '../support/go-program.ts'
import { KafkaCluster } from '../support/kafka-server.ts'
import { startLoyalty } from '../support/python-service.ts'
import { project } from '../support/sim-project.ts'

const DEV = [resolve('examples/interop'), '--no-watch', '--no-console']
const ORDERS_ORIGIN = /"ready":true.*?"origin":"(https:[^"]+)"/

async function prepare(t: TestContext) {
  const folder = await project(t, {})
  const program = fileURLToPath(folder.url('kiosk'))
  await buildGoProgram('examples/interop/kiosk', program)
  const env: Record<string, string> = {
    ...(await ensureCertificates(fileURLToPath(folder.url('.holdfast')), [
      'kiosk',
      'loyalty',
      'orders',
    ])),
  }
  const kiosk = async (...args: string[]) =>
    (await promisify(execFile)(program, args, { env })).stdout.trim()
  return { folder, program, env, kiosk, DATABASE_URL: await freshPostgresUrl() }
}

interface Span {
  readonly service: string
  readonly name: string
  readonly traceId: string
  readonly spanId: string
  readonly parentSpanId?: string
}

interface Attributed {
  readonly attributes?: { key: string; value: { stringValue: string } }[]
}

interface ResourceSpans {
  readonly resource: Attributed
  readonly scopeSpans: { readonly spans: (Span & Attributed)[] }[]
}

function findAttribute({ attributes }: Attributed, name: string): string | undefined {
  return attributes?.find(({ key }) => key === name)?.value.stringValue
}

function readSpans({ exports }: Collector): Span[] {
  return exports
    .flatMap(({ body }): ResourceSpans[] => JSON.parse(body.toString()).resourceSpans)
    .flatMap(({ resource, scopeSpans }) =>
      scopeSpans
        .flatMap(({ spans }) => spans)
        .map((span) => ({
          ...span,
          service:
            findAttribute(span, 'holdfast.service') ??
            findAttribute(resource, 'service.name') ??
            '',
        })),
    )
}

/** Returns the services on the way from the root to a span. */
function servicesTo(spans: readonly Span[], span: Span | undefined): string[] {
  if (span === undefined) return []
  const above = servicesTo(
    spans,
    spans.find(({ spanId }) => spanId === span.parentSpanId),
  )
  return above.at(-1) === span.service ? above : [...above, span.service]
}

test('an order from Go is compensated in Python and reported through Kafka, in one trace', async (t) => {
  const { folder, program, env, kiosk, DATABASE_URL } = await prepare(t)
  const kafka = await KafkaCluster.start()
  t.after(async () => kafka.stop())
  using collector = await startCollector()
  Object.assign(env, {
    HOLDFAST_KAFKA_URL: kafka.url,
    HOLDFAST_KAFKA_REPLICAS: '1',
    OTEL_EXPORTER_OTLP_ENDPOINT: collector.origin,
  })
  env['HOLDFAST_URL_LOYALTY'] = await startLoyalty(t, env)
  await kiosk('restock', 'tea')
  const sdk = `import { registerSdk } from '${import.meta.resolve('../support/opentelemetry-sdk.ts')}'
    registerSdk('${collector.origin}')`
  const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(sdk)}`
  await using dev = startDev(t, folder, DEV, { ...env, DATABASE_URL, NODE_OPTIONS })
  env['HOLDFAST_URL_ORDERS'] = await dev.find(ORDERS_ORIGIN)
  await eventually(() => assert.match(dev.output(), /event\.consumed.*shelves\.restocked/))
  const watcher = spawn(program, ['watch'], { env, stdio: ['ignore', 'pipe', 'inherit'] })
  t.after(() => watcher.kill('SIGKILL'))
  let watched = ''
  watcher.stdout.setEncoding('utf8').on('data', (text: string) => (watched += text))

  await kiosk('order', 'o1', 'ada', 'tea')
  await kiosk('order', 'o1', 'ada', 'tea')
  await eventually(() => assert.match(watched, /o1 confirmed/))
  await kiosk('order', 'o2', 'ada', 'tea')
  await eventually(() => assert.match(watched, /o2 canceled/))

  await eventually(async () => assert.equal(await kiosk('balance', 'ada'), 'ok {"balance": 71}'))
  await eventually(() => {
    const all = readSpans(collector)
    const refund = all.find(({ name }) => name === 'POST /loyalty/refund')
    const trace = all.filter(({ traceId }) => traceId === refund?.traceId)
    const pathTo = (name: string) =>
      servicesTo(
        trace,
        trace.find((each) => each.name === name),
      ).join(' ')
    assert.deepEqual(
      ['POST /loyalty/redeem', 'POST /loyalty/refund', 'process orders.settled'].map(pathTo),
      ['kiosk orders loyalty', 'kiosk orders loyalty', 'kiosk orders kiosk'],
    )
  })
})

test('without Python and Kafka, the stub has the identity of the service', async (t) => {
  const { folder, env, kiosk, DATABASE_URL } = await prepare(t)
  await using dev = startDev(t, folder, DEV, { DATABASE_URL })
  env['HOLDFAST_URL_ORDERS'] = await dev.find(ORDERS_ORIGIN)
  env['HOLDFAST_URL_LOYALTY'] = await dev.find(/stub at ([^"]+)/)

  await kiosk('order', 'o1', 'ada', 'mug')

  await eventually(async () => assert.equal(await kiosk('balance', 'ada'), 'ok {"balance":70}'))
  await assert.rejects(kiosk('order', 'o1', 'ada', 'tea'), /failed .*HF_IDEMPOTENCY_KEY_MISMATCH/)
  env['HOLDFAST_URL_ORDERS'] = env['HOLDFAST_URL_LOYALTY']
  await assert.rejects(kiosk('order', 'o2', 'ada', 'mug'), /failed the server is not the callee/)
})
