/**
 * A public client cannot raise its priority, extend its deadline, or pass headers on to internal services.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import type { PublicOptions } from '../../../../src/services/context/service-context.ts'
import { withPrepare } from '../../../../src/core/model/handler.ts'
import { contract, query } from '../../../../src/calls/model/contract.ts'
import { edge } from '../../../../src/calls/model/edge.ts'
import { service } from '../../../../src/services/model/service.ts'
import { currentContext } from '../../../../src/core/telemetry/context.ts'
import { noDatabase, startServices } from '../../../support/manual-services.ts'
import { ManualWorld } from '../../../support/manual-world.ts'

const shape = { input: z.object({}), output: z.null() }
const back = contract('back', { work: query(shape) })
const front = contract('front', { work: query({ ...shape, http: { route: 'GET /work' } }) })
const toBack = edge(back, { deadline: '60s' })

const TRACE_ID = 'ff'.repeat(16)
const claims = {
  'holdfast-criticality': 'critical-plus;u=0',
  'holdfast-attempt': '7',
  'holdfast-call-id': 'abcdefabcdefabcd',
  'holdfast-client': 'abc;short',
  traceparent: `00-${TRACE_ID}-b7ad6b7169203331-00`,
  tracestate: 'vendor=forged',
  baggage: 'tenant=admin',
}

/** Sends one request, and returns the context of its handler and the headers of the call that it made. */
async function observe(
  port: 'sendPublic' | 'sendInternal',
  headers: Record<string, string>,
  options: PublicOptions = {},
) {
  const world = new ManualWorld()
  const contexts: ReturnType<typeof currentContext>[] = []
  const work = withPrepare(
    async ({ call }) => {
      contexts.push(currentContext())
      return call(toBack.work, {})
    },
    () => null,
  )
  const running = await startServices(
    world,
    [
      service(front, noDatabase, {
        uses: [toBack],
        authorize: { work: 'anyone' },
        handlers: { work },
      }),
      service(back, noDatabase, { handlers: { work: () => null } }),
    ],
    { public: options },
  )
  const { status } = await world.run(running[port]({ path: '/work', headers }))
  assert.equal(status, 200)
  const [context = assert.fail('the handler did not run')] = contexts
  // Each request has its own callback.
  const { onStaleRead: _, onReceipts: __, ...values } = context
  return { context: values, forwarded: world.network.sent[0]?.headers }
}

test('an internal caller sets the priority, the trace and the baggage', async () => {
  const { context, forwarded } = await observe('sendInternal', claims)

  assert.deepEqual(
    [context.criticality, context.userPriority, context.trace.traceId, forwarded?.['baggage']],
    ['critical-plus', 0, TRACE_ID, 'tenant=admin'],
  )
})

for (const [name, value] of Object.entries(claims)) {
  test(`${name} from a public client changes nothing, here or downstream`, async () => {
    const plain = await observe('sendPublic', {})

    const claimed = await observe('sendPublic', { [name]: value })

    // Both worlds have the same seed, so even the trace ids are equal.
    assert.deepEqual(claimed, plain)
  })
}

for (const [name, long, short] of [
  ['holdfast-deadline-ms', '60000', '300'],
  ['grpc-timeout', '1M', '300m'],
  ['connect-timeout-ms', '60000', '300'],
  ['x-envoy-expected-rq-timeout-ms', '60000', '300'],
] as const) {
  test(`${name} shortens a public deadline and does not extend it`, async () => {
    const extended = await observe('sendPublic', { [name]: long })
    const shortened = await observe('sendPublic', { [name]: short })

    assert.equal(extended.context.deadline?.atMs, 5_000)
    assert.equal(shortened.context.deadline?.atMs, 300)
  })
}

test('the operator sets the deadline of public requests', async () => {
  const plain = await observe('sendPublic', {}, { timeoutMs: 20_000 })
  const long = await observe(
    'sendPublic',
    { 'holdfast-deadline-ms': '60000' },
    { timeoutMs: 20_000 },
  )

  assert.deepEqual([plain.context.deadline?.atMs, long.context.deadline?.atMs], [20_000, 20_000])
})
