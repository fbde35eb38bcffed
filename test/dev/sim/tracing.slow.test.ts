/**
 * Tests spans and log lines in simulation, where retries, batches and days of waiting are cheap.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FinishedSpan, LogRecord } from 'holdfast'
import { simulate, type SimulateOptions } from 'holdfast-dev/sim'
import { byLevel } from '../../support/level.ts'
import { findProtectedRun } from '../../support/seeds.ts'
import { assertComplete, pathsTo } from '../../support/spans.ts'
import { shop, tracedShop } from '../../support/traced-shop.ts'

const placeOrders: SimulateOptions['workload'] = async (w) => {
  await w.concurrently(6, async (n) => {
    const [input, key] = [{ id: n === 0 ? 'bad' : `o${n}` }, { idempotencyKey: `k${n}` }]
    await w.retryUntilResolved(() => w.client(shop).place.outcome(input, key))
  })
}

const scenario: SimulateOptions = {
  seeds: [1],
  faults: [],
  instances: { shop: 2, stock: 2 },
  workload: async (w) => {
    await placeOrders(w)
    await w.sleep('25h')
  },
}

async function observe(options: Partial<SimulateOptions> = {}) {
  const spans: FinishedSpan[] = []
  const lines: LogRecord[] = []
  const { violations } = await simulate(tracedShop, {
    ...scenario,
    ...options,
    onSpan: (span) => spans.push(span),
    onLog: (line) => lines.push(line),
  })
  assert.deepEqual(violations, [])
  return { spans, lines, violations }
}

let undisturbed: ReturnType<typeof observe> | undefined

test('a workflow that waits for a day stays in the trace of its request', async () => {
  const { spans } = await (undisturbed ??= observe())

  assertComplete(spans)
  assert.deepEqual(
    pathsTo(spans, 'process shop.shipped'),
    Array(5).fill('shop/place > step ship/finish > emit shop.shipped > process shop.shipped'),
  )
  assert.ok(
    pathsTo(spans, 'stock/giveBack').includes(
      'shop/place > compensate ship/take > call stock.giveBack > stock/giveBack > stock/giveBack',
    ),
  )
  assert.equal(pathsTo(spans, 'send shop.placed').length, 6)
  assert.ok(pathsTo(spans, 'COMMIT').includes('job @daily > COMMIT'))
  assert.ok(pathsTo(spans, 'COMMIT').includes('leader sweep > COMMIT'))
  assert.ok(spans.some(({ attributes }) => attributes['db.query.text'] === 'select $1::text, ?'))
  assert.doesNotMatch(JSON.stringify(spans), /private/)
})

test("an emit is a producer's span, and a send is a client's, with a count only for a batch", async () => {
  const { spans } = await (undisturbed ??= observe())

  const kindsOf = (type: string) =>
    new Set(
      spans.flatMap(({ kind, attributes }) =>
        attributes['messaging.operation.type'] === type ? kind : [],
      ),
    )
  assert.deepEqual([...kindsOf('create'), ...kindsOf('send')], ['producer', 'client'])
  assert.ok(spans.every(({ attributes }) => attributes['messaging.batch.message_count'] !== 1))
})

test('every kind of handler logs with the span, service, operation and caller', async () => {
  const { spans, lines } = await (undisturbed ??= observe())

  const own = lines.filter(({ eventType }) => eventType === undefined)
  const described = own.map((line) => {
    const span = spans.find(
      ({ spanId, traceId }) => spanId === line.spanId && traceId === line.traceId,
    )
    assert.equal(span?.attributes['holdfast.operation'], line.operation)
    return `${line.message}: ${span?.name} in ${line.service} for ${line.caller}`
  })
  assert.deepEqual([...new Set(described)].toSorted(), [
    'batch: process shop.placed in stock for shop',
    'command: shop/place in shop for client',
    'leader: leader sweep in stock for stock',
    'prepare: shop/place in shop for client',
    'query: stock/count in stock for shop',
    'schedule: job @daily in stock for stock',
    'subscription: process shop.shipped in stock for shop',
    'workflow step: step ship/finish in shop for shop',
  ])
})

function hasRetryAndBatch({ spans }: { readonly spans: readonly FinishedSpan[] }): boolean {
  const hasRetry = spans.some(
    ({ kind, attributes }) =>
      kind === 'client' &&
      !('messaging.system' in attributes) &&
      Number(attributes['holdfast.attempt']) > 1,
  )
  return hasRetry && spans.some(({ links }) => links.length > 0)
}

for (const [name, transport, recorded] of [
  ['HTTP', {}, 4],
  ['a broker', { broker: 'faulty' }, 3],
] as const) {
  test(`no parent is missing across retries, duplicates and batches over ${name}`, async () => {
    const faults = ['request-loss', 'response-loss', 'duplicate'] as const

    const { spans } = await findProtectedRun(
      { recorded, searchUpTo: 5, isReached: hasRetryAndBatch },
      (seeds: readonly number[]) => observe({ seeds, faults, workload: placeOrders, ...transport }),
    )

    assertComplete(spans)
  })
}

test('span and log listeners do not change a run, even if they throw', async () => {
  const { faults: _none, ...withAllFaults } = { ...scenario, seeds: [4], workload: placeOrders }
  let calls = 0
  const fail = (): void => {
    calls += 1
    throw new Error('the listener has a bug')
  }
  // The trace hash does differ, because it covers the span IDs inside stored and sent events.
  const run = async (listeners: Partial<SimulateOptions>) => {
    const telemetry: string[] = []
    const { violations, events, simulatedMs, faultsFired, outcomes } = await simulate(tracedShop, {
      ...withAllFaults,
      ...byLevel({ push: { faults: ['crash', 'response-loss', 'duplicate'] } as const, full: {} }),
      ...listeners,
      onTelemetry: (event) => telemetry.push(JSON.stringify(event)),
    })
    return { violations, events, simulatedMs, faultsFired, outcomes, telemetry }
  }

  const plain = await run({})
  const observed = await run({ onSpan: fail, onLog: fail })

  assert.ok(calls > 100 && Object.keys(plain.faultsFired).length > 0)
  assert.deepEqual(observed, plain)
})
