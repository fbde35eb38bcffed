/**
 * Tests that a service rejects what it cannot serve, least critical first, and reports that the
 * request had no effect. The tests run selected stages in front of a fake handler, using a manual
 * clock.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Deadline } from '../../core/base/time/deadline.ts'
import type { Code } from '../../core/base/errors/code.ts'
import { isHoldfastError } from '../../core/base/errors/error.ts'
import type { Criticality } from '../../core/model/criticality.ts'
import type { TelemetryEvent } from '../../core/telemetry/events.ts'
import { OUTCOME_TRAITS } from '../../calls/policy/outcome-class.ts'
import { ManualWorld } from '../../../test/support/manual-world.ts'
import { audit, pay, paymentsService, paymentsSystem } from '../../../test/support/payments.ts'
import { paymentsShop } from '../../../test/support/payments-shop.ts'
import { scheduling } from './execute.ts'
import { client } from '../model/client.ts'
import { AccessControl } from './access-control.ts'
import { DrainState } from './drain.ts'
import {
  createRequestContext,
  type ServerContext,
  type Stage,
  type RequestContext,
  type ServerPipeline,
} from './types.ts'
import { createServerPipeline } from './server-pipeline.ts'
import { classifyFailure } from '../../calls/client/classify-outcome.ts'
import { admission, limit, inFlightSlot } from './load-shedding.ts'
import { quota } from './rate-limit.ts'
import { identity, errorMapping, timeout } from './stages.ts'
import { composePipeline } from './run-pipeline.ts'
import { type PendingRequest, LoadMonitor } from './load-monitor.ts'
import {
  problemReply,
  readProblem,
  type Reply,
  createReply,
} from '../../core/http/problem-details.ts'
import { prebuildRejection as prepared } from '../../calls/protocol/prebuilt-rejections.ts'
import { createRouter } from './router.ts'

const okReply = createReply(200, 'null', false)

function createServerContext(
  world: ManualWorld,
  quotaDeclared?: { perSecond: number; burst: number },
): ServerContext {
  const service = paymentsService()
  const serviceContext = {
    world,
    system: paymentsSystem(service),
    service: quotaDeclared === undefined ? service : { ...service, quota: quotaDeclared },
  }
  // The stages under test read no other fields of the server context.
  return {
    serviceContext,
    drainState: new DrainState(world),
    loadMonitor: new LoadMonitor(world),
  } as unknown as ServerContext
}

/** Builds a pipeline from these stages that ends in `work`. */
function buildPipeline(
  factories: readonly Stage['create'][],
  server: ServerContext,
  work: ServerPipeline = async () => okReply,
): ServerPipeline {
  const last: Stage['create'] = () => ({ onRequest: work })
  const stages = [...factories, last].map((create) => ({ name: '', why: '', create }))
  return composePipeline(stages, server)
}

function createRequest(
  world: ManualWorld,
  caller: string,
  criticality: Criticality = 'critical',
  traceId = '00',
): RequestContext {
  const operation = paymentsService().contract['~contract'].operations['balance']
  const route = { kind: 'operation', operation, params: {} }
  // The request has only the fields that these stages read.
  const startedMs = world.clock.monotonicMs()
  const deadline = Deadline.at(world.clock, startedMs + 200)
  return {
    startedMs,
    caller,
    criticality,
    route,
    trace: { traceId, spanId: '' },
    deadline,
  } as unknown as RequestContext
}

/** Creates a request whose deadline is at one minute. */
const balance = (): PendingRequest => ({ operation: 'balance', untilMs: 60_000, importance: 0 })

/** The fields of a rejection that a caller sees. */
interface RejectionFields {
  readonly code: Code | undefined
  readonly effect: string | undefined
  readonly retryHint: string | undefined
  readonly retryAfter: string | undefined
}

function parseRejection(response: Reply): RejectionFields | undefined {
  const { code, effect } = readProblem(response) ?? {}
  assert.equal(code, response.code, 'the telemetry code matches the problem document')
  if (code === undefined) return undefined
  const { 'holdfast-retry': retryHint, 'retry-after': retryAfter } = response.headers
  return { code, effect, retryHint, retryAfter }
}

const rejectionOf = async (work: Promise<Reply>): Promise<RejectionFields | undefined> =>
  parseRejection(
    await work.catch((error: unknown) =>
      isHoldfastError(error) ? problemReply(error) : assert.fail(String(error)),
    ),
  )

test('a caller over its quota gets Retry-After, and other callers are unaffected', async () => {
  const world = new ManualWorld()
  const pipeline = buildPipeline([quota], createServerContext(world, { perSecond: 10, burst: 2 }))
  const send = async (caller: string): Promise<RejectionFields | undefined> =>
    rejectionOf(pipeline(createRequest(world, caller)))

  const first = [await send('greedy'), await send('greedy')]
  const rejected = await send('greedy')
  const other = await send('modest')
  await world.advance(1_000 * Number(rejected?.retryAfter))
  const later = await send('greedy')

  assert.deepEqual([...first, other, later], [undefined, undefined, undefined, undefined])
  assert.deepEqual(
    [rejected?.code, rejected?.effect, rejected?.retryHint, rejected?.retryAfter],
    ['HF_QUOTA_EXCEEDED', 'none', 'later', '1'],
  )
})

test('the caller that the transport authenticated overrides the caller header', () => {
  const world = new ManualWorld()
  const server = { ...createServerContext(world), router: createRouter(paymentsService()) }
  const request = {
    method: 'POST',
    path: '/payments/ping',
    headers: { 'holdfast-caller': 'orders' },
    readBody: () => new Uint8Array(),
    signal: new AbortController().signal,
  }

  const callerOf = (received: typeof request & { readonly caller?: string }): string => {
    const incoming = createRequestContext(server, received)
    void identity().onRequest?.(incoming)
    return incoming.caller
  }

  assert.equal(callerOf(request), 'orders')
  assert.equal(callerOf({ ...request, caller: 'intruder' }), 'intruder')
})

test('one process has at most 256 requests in flight', async () => {
  const world = new ManualWorld()
  const server = createServerContext(world)
  const pipeline = buildPipeline([limit], server)
  for (let index = 0; index < 256; index += 1) server.drainState.enter()

  const last = await rejectionOf(pipeline(createRequest(world, 'orders')))
  server.drainState.enter()
  const over = await rejectionOf(pipeline(createRequest(world, 'orders')))

  assert.equal(last, undefined)
  assert.deepEqual(
    [over?.code, over?.effect, over?.retryHint],
    ['HF_OVERLOADED', 'none', 'elsewhere'],
  )
})

/** Sends requests at a fixed rate to a server that handles them sequentially, at 10 ms each. */
async function runLoad(
  perSecond: number,
  seconds: number,
): Promise<Readonly<Record<string, { sent: number; inTime: number }>>> {
  const world = new ManualWorld()
  const server = createServerContext(world)
  let freeAtMs = 0
  const work: ServerPipeline = async () => {
    const nowMs = world.clock.monotonicMs()
    server.loadMonitor.admission.recordDelay('queue', Math.max(0, freeAtMs - nowMs))
    freeAtMs = Math.max(freeAtMs, nowMs) + 10
    await new Promise<void>((resolve) => world.timers.after(freeAtMs - nowMs, resolve))
    return okReply
  }
  const pipeline = buildPipeline([admission, inFlightSlot], server, work)
  const classes: readonly Criticality[] = [
    'critical-plus',
    'critical',
    'sheddable-plus',
    'sheddable',
  ]
  const counts = Object.fromEntries(classes.map((each) => [each, { sent: 0, inTime: 0 }]))
  for (let index = 0; index < perSecond * seconds; index += 1) {
    const criticality = classes[index % 4] ?? 'critical'
    const count = counts[criticality] ?? assert.fail('unknown criticality')
    const trace = ((index * 37) % 256).toString(16).padStart(2, '0')
    world.timers.after((index * 1_000) / perSecond, () => {
      const startedMs = world.clock.monotonicMs()
      count.sent += 1
      const sendOne = async (): Promise<void> => {
        const rejection = await rejectionOf(
          pipeline(createRequest(world, 'orders', criticality, trace)),
        )
        if (rejection === undefined && world.clock.monotonicMs() - startedMs <= 200)
          count.inTime += 1
      }
      void sendOne()
    })
  }
  await world.advance(seconds * 1_000 + 5_000)
  assert.equal(world.timersPending, 0)
  return counts
}

test('at twice the capacity, throughput is maintained and critical requests are served first', async () => {
  const counts = await runLoad(200, 8)

  const successRatio = (name: string): number =>
    (counts[name]?.inTime ?? 0) / Math.max(1, counts[name]?.sent ?? 0)
  const inTime = Object.values(counts).reduce((sum, each) => sum + each.inTime, 0)
  assert.ok(inTime >= 0.85 * 100 * 8, `${inTime} of 800 were in time`)
  assert.ok(successRatio('critical-plus') >= 0.95, `critical-plus ${successRatio('critical-plus')}`)
  assert.ok(successRatio('sheddable') <= 0.15, `sheddable ${successRatio('sheddable')}`)
})

test('at half the capacity, nothing is rejected', async () => {
  const counts = await runLoad(50, 4)

  assert.ok(Object.values(counts).every(({ sent, inTime }) => sent === inTime))
})

test('an evicted request gets its response immediately', async () => {
  const world = new ManualWorld()
  const server = createServerContext(world)
  const { loadMonitor } = server
  const rejections: (RejectionFields | undefined)[] = []
  const enter = buildPipeline([admission, inFlightSlot], server, ({ admitted }) => {
    if (admitted !== undefined) loadMonitor.startWait(admitted)
    return new Promise(() => undefined)
  })
  for (let index = 0; index < 30; index += 1) {
    void enter({
      ...createRequest(world, 'a'),
      continuation: {
        respondEarly: (result) =>
          rejections.push('status' in result ? parseRejection(result) : undefined),
      },
    })
  }
  const dequeued = loadMonitor.enter(balance(), () => {})
  for (let call = 1; call <= 3; call += 1) {
    await world.advance(10)
    loadMonitor.endWait(dequeued, 'queue', 10)
    loadMonitor.startHandler(dequeued)
  }

  void enter({ ...createRequest(world, 'b'), deadline: Deadline.in(world.clock, 300) })

  const { code, effect, retryHint } = rejections[0] ?? assert.fail('no request was evicted')
  assert.deepEqual([code, effect, retryHint], ['HF_DEADLINE_EXPIRED', 'none', 'elsewhere'])
  assert.equal(rejections.length, 1)
})

test("a request that is evicted after calling a dependency's command reports the effect as unknown", async () => {
  for (const [hasCalledCommand, effect] of [
    [false, 'none'],
    [true, 'unknown'],
  ] as const) {
    const world = new ManualWorld()
    const server = createServerContext(world)
    let evict: (() => void) | undefined
    server.loadMonitor.enter = (pending, onEvicted) => {
      evict = onEvicted
      return LoadMonitor.prototype.enter.call(server.loadMonitor, pending, onEvicted)
    }
    const pipeline = buildPipeline([errorMapping, timeout, inFlightSlot], server, (incoming) => {
      incoming.hasCalledCommand = hasCalledCommand
      return new Promise(() => undefined)
    })
    const { signal } = new AbortController()
    const response = pipeline({
      ...createRequest(world, 'a'),
      request: { signal },
    } as unknown as RequestContext)

    evict?.()

    const rejections = parseRejection(await response)
    assert.deepEqual([rejections?.code, rejections?.effect], ['HF_DEADLINE_EXPIRED', effect])
  }
})

// The timeout makes the test fail instead of hanging if the request is never woken.
test('the handler of an evicted request never runs', { timeout: 5_000 }, async () => {
  const world = new ManualWorld()
  const due: (() => void)[] = []
  const { timers: plain } = world
  const after = (delayMs: number, run: () => void): (() => void) => plain.after(delayMs, run)
  const timers = { after, nextIteration: (run: () => void) => void due.push(run) }
  const server = createServerContext(Object.assign(world, { timers }))
  const { scheduler } = server.loadMonitor
  for (let call = 0; call < 60; call += 1) {
    void scheduler.acquire({})
    await world.advance(10)
    for (const run of due.splice(0)) run()
  }
  const { loadMonitor } = server
  const until = (remainingMs: number): PendingRequest => {
    return { ...balance(), untilMs: world.clock.monotonicMs() + remainingMs }
  }
  const others = Array.from({ length: 30 }, () => loadMonitor.enter(until(5_000), () => {}))
  for (const other of others) {
    await world.advance(10)
    loadMonitor.endWait(other, 'queue', 10)
    loadMonitor.startHandler(other)
  }
  const admitted = loadMonitor.enter(until(200), () => {})
  let hasRun = false
  const enter = buildPipeline([scheduling], server, async () => {
    hasRun = true
    return okReply
  })
  void scheduler.acquire({})
  const waiting = rejectionOf(enter({ ...createRequest(world, 'a'), admitted }))

  loadMonitor.enter(until(330), () => {})

  assert.equal((await waiting)?.code, 'HF_DEADLINE_EXPIRED')
  assert.equal(hasRun, false)
})

test('prebuilt-bytes-match-problem-document, prebuilt-body-is-request-independent: a prebuilt rejection shares its body between responses, but not its headers', () => {
  const reject = prepared('HF_OVERLOADED', { detail: 'too many requests', retryHint: 'elsewhere' })

  const one = reject(2_001)
  const other = reject()
  one.headers['traceparent'] = '00-1'

  assert.equal(one.body, other.body)
  assert.deepEqual(parseRejection(one), { ...parseRejection(other), retryAfter: '3' })
  assert.equal(other.headers['retry-after'], '1')
  assert.equal(other.headers['traceparent'], undefined)
})

test('a shed request serializes nothing, sets no timer, reads no body, and emits a telemetry event', async () => {
  const world = new ManualWorld()
  const events: TelemetryEvent[] = []
  const server = createServerContext(world)
  const serviceContext = {
    ...server.serviceContext,
    onTelemetry: (event: TelemetryEvent) => events.push(event),
  }
  const { service } = serviceContext
  const system = { ...paymentsSystem(service), clients: [client('anonymous', { uses: [pay] })] }
  const accessControl = new AccessControl({ ...serviceContext, system })
  const fullServer = { ...server, serviceContext, accessControl, router: createRouter(service) }
  for (let index = 0; index < 256; index += 1) server.drainState.enter()
  const pipeline = createServerPipeline(fullServer)
  const send = async (): Promise<Reply> =>
    pipeline(
      createRequestContext(fullServer, {
        method: 'POST',
        path: '/payments/authorize',
        headers: {},
        readBody: () =>
          assert.fail(
            'admission-precedes-the-body: the body of a rejected request must not be read',
          ),
        signal: new AbortController().signal,
      }),
    )

  const [one, other] = [await send(), await send()]

  assert.equal(parseRejection(one)?.code, 'HF_OVERLOADED')
  assert.equal(one.body, other.body)
  assert.notEqual(one.headers['traceparent'], other.headers['traceparent'])
  assert.equal(world.timersPending, 0)
  const codes = events.map((event) =>
    event.type === 'request.completed' ? event.code : event.type,
  )
  assert.deepEqual(codes, ['HF_OVERLOADED', 'HF_OVERLOADED'])
})

test("load shedding by a Holdfast service keeps the circuit breaker closed, but an external service's 503 opens it", () => {
  const codes: readonly Code[] = ['HF_OVERLOADED', 'HF_DEADLINE_EXPIRED', 'HF_DRAINING']
  const result = [...codes, 'HF_CALL_REJECTED' as const].map(
    (code) => OUTCOME_TRAITS[classifyFailure(code, 'none')].circuit,
  )

  assert.deepEqual(result, ['success', 'success', 'success', 'failure'])
})

test('a failure that a downstream edge has already retried is returned with `holdfast-retry: never`', async () => {
  const shop = await paymentsShop(undefined, {
    beforePay: async (call) => call(audit.note, { orderId: 'o1' }),
  })

  const response = await shop.send({
    path: '/payments/pay',
    body: { orderId: 'o1', cents: 5 },
    headers: { 'idempotency-key': 'k1' },
  })

  assert.equal(shop.network.sent.length, 3)
  assert.equal(response.status, 503)
  assert.equal(response.headers['holdfast-retry'], 'never')
})
