/**
 * V5: a bad release fails for ten minutes and is rolled back. The rollback replaces the
 * only process that saw what happened.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withPrepare } from 'holdfast'
import { contract, edge, query, service, system } from 'holdfast/services'
import { z } from 'zod'
import { Fleet } from '../../packages/dev/src/console/fleet.ts'
import { writeIncidentReport } from '../../packages/dev/src/console/incident.ts'
import { Storage } from '../../packages/dev/src/console/store/storage.ts'
import { AdminApi } from '../../src/core/worker/admin/admin-api.ts'
import type { Listener } from '../../src/core/base/world/network.ts'
import { noDatabase, startServices } from '../support/manual-services.ts'
import { ManualWorld } from '../support/manual-world.ts'
import { SERVICE_OPERATIONS } from '../../src/serve/extensions.ts'
import { judgeObjectives } from '../../src/services/metrics/objective-events.ts'

const TOKEN = 't'.repeat(32)
const Empty = z.object({})
const prices = contract('prices', { get: query({ input: Empty, output: z.int() }) })
const shop = contract('shop', {
  show: query({ input: Empty, output: z.int(), http: { route: 'GET /show' } }),
})
const toPrices = edge(prices, { deadline: '1s', ops: { get: { breaker: { minCalls: 4 } } } })
const shopService = service(shop, noDatabase, {
  uses: [toPrices],
  authorize: { show: 'anyone' },
  objectives: { show: { availability: 0.999 } },
  handlers: {
    show: withPrepare(
      async ({ call }) => call(toPrices.get, {}),
      ({ prepared }) => prepared,
    ),
  },
})

interface Options {
  /** Whether a console reads from the instances during the incident. */
  readonly isAttached: boolean
  readonly badRelease?: string
  /** The number of spans that the last process records before it is read. */
  readonly spans?: number
}

/** Runs the incident, and returns the report that is written afterward. */
async function runIncident({ isAttached, badRelease = 'v2', spans = 0 }: Options): Promise<string> {
  const world = new ManualWorld()
  let isBroken = false
  const get = (): number => (isBroken ? assert.fail('a bug in the release') : 5)
  const pricesService = service(prices, noDatabase, { handlers: { get } })
  const store = system('store', { services: [shopService, pricesService] })
  const { sendPublic, telemetry } = await startServices(world, [shopService, pricesService])
  const storage = new Storage(':memory:')
  const attach = () =>
    new Fleet({ world, storage, system: store, urls: ['http://admin:1'], token: TOKEN })
  const sinceMs = world.clock.wallMs()
  let listener: Listener | undefined
  let reported = 0
  for (const release of ['v1', badRelease, 'v1']) {
    isBroken = release !== 'v1'
    const tokens = [{ name: 'test', secret: TOKEN, canWrite: false }]
    const api = new AdminApi({
      operations: SERVICE_OPERATIONS,
      objectives: judgeObjectives(store.services.flatMap(({ objectives }) => objectives)),
      world,
      system: store.name,
      services: ['shop', 'prices'],
      release,
      tokens,
      onTelemetry: () => {},
    })
    const { onTelemetry, onSpan } = api.recorder.tap({})
    await listener?.close()
    listener = await world.network.listen({ host: 'admin', port: 1 }, api.handle)
    for (let step = 0; step < 20; step += 1) {
      for (let request = 0; request < 10; request += 1)
        await world.run(sendPublic({ path: '/show', remoteAddress: `203.0.113.${request}` }))
      for (const event of telemetry.slice(reported)) onTelemetry(event)
      reported = telemetry.length
      await world.advance(30_000)
      // A new console each time shows that its restart loses and repeats nothing.
      if (isAttached) await attach().catchUp()
    }
    const span = {
      spanId: '1',
      name: 'work',
      kind: 'internal',
      service: 'shop',
      status: 'ok',
      durationMs: 1,
    } as const
    for (let index = 0; index < spans; index += 1)
      onSpan({
        ...span,
        traceId: String(index),
        startMs: world.clock.wallMs(),
        attributes: {},
        links: [],
      })
  }
  return writeIncidentReport(
    { world, storage, system: store, fleet: attach() },
    { sinceMs, untilMs: world.clock.wallMs() },
  )
}

test('V5: if only the processes hold the history, the rollback erases the incident', async () => {
  const report = await runIncident({ isAttached: false })

  assert.doesNotMatch(report, /v2|HF_HANDLER_FAILED|opened/)
  assert.match(
    report,
    /There is no data from 2023-11-14 22:13:20 to 2023-11-14 22:33:\d\d for shop, prices/,
  )
})

test('V5: with stored history, the report leads from the deploy through the alert to the rollback', async () => {
  const report = await runIncident({ isAttached: true })
  const positions = [
    /Release v2 started .* replacing v1/,
    /failures on shop>prices\.get .*HF_HANDLER_FAILED/,
    /HoldfastFastBurn.* fired for shop\.show:availability/,
    /Release v1 started .* replacing v2/,
    /HoldfastFastBurn cleared/,
  ].map((pattern) => pattern.exec(report)?.index ?? assert.fail(`${pattern} is not in ${report}`))

  assert.deepEqual(
    positions,
    positions.toSorted((one, other) => one - other),
  )
  assert.match(report, /breaker of shop>prices\.get opened[^]*breaker of shop>prices\.get closed/)
  assert.match(report, /\| public>shop\.show \| 600 \| 200 \|/)
  assert.doesNotMatch(report, /There is no data/)
})

test('V5: the report states what was overwritten, and escapes recorded text', async () => {
  const badRelease = '<img src=x> | ![a](http://b)\n# c'

  const report = await runIncident({ isAttached: true, badRelease, spans: 10_007 })

  assert.match(report, /overwrote 7 records \(spans\)/)
  assert.match(report, /It was not seen to shut down/)
  assert.ok(report.includes(String.raw`\<img src=x> \| !\[a\](http\://b)`), report)
  assert.doesNotMatch(report, /^# c/m)
})
