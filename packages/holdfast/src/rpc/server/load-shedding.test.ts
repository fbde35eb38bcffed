/**
 * Goal: a service refuses what it cannot serve, the least important first, and promises that nothing
 * was done. Method: the hops in front of a handler whose time the test decides, in a world that the
 * test moves.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Deadline } from '../../time/index.ts'
import { type Code, isHoldfastError } from '../../errors/index.ts'
import type { Criticality } from '../../model/index.ts'
import type { Fact } from '../../telemetry/index.ts'
import { outcomeMeanings } from '../../policy/index.ts'
import { ManualWorld } from '../../../../../test/support/manual-world.ts'
import { audit, paymentsService } from '../../../../../test/support/payments.ts'
import { paymentsShop } from '../../../../../test/support/payments-shop.ts'
import { turn } from './execute.ts'
import { Gate } from './drain.ts'
import { arrive, type Entrance, type Hop, type Incoming, type Way } from './types.ts'
import { compile } from './server-pipeline.ts'
import { classOf } from '../client/classify-outcome.ts'
import { admission, limit, place } from './load-shedding.ts'
import { quota } from './rate-limit.ts'
import { identity, problem, timeout } from './stages.ts'
import { passThrough } from './run-pipeline.ts'
import { type Newcomer, Pressure } from './load-monitor.ts'
import { problemReply, readProblem, type Reply, reply } from '../protocol/problem-details.ts'
import { refusalOf as prepared } from '../protocol/prebuilt-rejections.ts'
import { router } from './router.ts'

const done = reply(200, 'null', false)

function entranceIn(
  world: ManualWorld,
  quotaDeclared?: { perSecond: number; burst: number },
): Entrance {
  const service = paymentsService()
  const site = {
    world,
    service: quotaDeclared === undefined ? service : { ...service, quota: quotaDeclared },
  }
  // The hops of this file ask for nothing else of an entrance.
  return { site, gate: new Gate(world), pressure: new Pressure(world) } as unknown as Entrance
}

/** The way through these hops to `work`. */
function through(
  steps: readonly Hop['step'][],
  entrance: Entrance,
  work: Way = async () => done,
): Way {
  const last: Hop['step'] = () => ({ pass: work })
  const hops = [...steps, last].map((step) => ({ name: '', why: '', step }))
  return passThrough(hops, entrance)
}

function arriving(
  world: ManualWorld,
  caller: string,
  criticality: Criticality = 'critical',
  traceId = '00',
): Incoming {
  const asked = paymentsService().contract['~contract'].operations['balance']
  const route = { kind: 'operation', asked, params: {} }
  // A request as far as these hops read it.
  const beganMs = world.clock.monotonicMs()
  const deadline = Deadline.at(world.clock, beganMs + 200)
  return {
    beganMs,
    caller,
    criticality,
    route,
    trace: { traceId, spanId: '' },
    deadline,
  } as unknown as Incoming
}

/** A request that has a minute. */
const balance = (): Newcomer => ({ operation: 'balance', untilMs: 60_000, importance: 0 })

/** What a caller reads of a refusal; `undefined` of an answer. */
interface Told {
  readonly code: Code | undefined
  readonly effect: string | undefined
  readonly advice: string | undefined
  readonly retryAfter: string | undefined
}

function toldIn(answer: Reply): Told | undefined {
  const { code, effect } = readProblem(answer) ?? {}
  assert.equal(code, answer.code, 'the fact and the document say the same')
  if (code === undefined) return undefined
  const { 'holdfast-retry': advice, 'retry-after': retryAfter } = answer.headers
  return { code, effect, advice, retryAfter }
}

const refusalOf = async (work: Promise<Reply>): Promise<Told | undefined> =>
  toldIn(
    await work.catch((error: unknown) =>
      isHoldfastError(error) ? problemReply(error) : assert.fail(String(error)),
    ),
  )

test('a caller over its quota is told when to come back, and others do not notice', async () => {
  const world = new ManualWorld()
  const way = through([quota], entranceIn(world, { perSecond: 10, burst: 2 }))
  const ask = async (caller: string): Promise<Told | undefined> =>
    refusalOf(way(arriving(world, caller)))

  const first = [await ask('greedy'), await ask('greedy')]
  const refused = await ask('greedy')
  const other = await ask('modest')
  await world.advance(1_000 * Number(refused?.retryAfter))
  const later = await ask('greedy')

  assert.deepEqual([...first, other, later], [undefined, undefined, undefined, undefined])
  assert.deepEqual(
    [refused?.code, refused?.effect, refused?.advice, refused?.retryAfter],
    ['HF_QUOTA_EXCEEDED', 'none', 'later', '1'],
  )
})

test('whom the transport has proved is not whoever the headers name', () => {
  const world = new ManualWorld()
  const entrance = { ...entranceIn(world), router: router(paymentsService()) }
  const request = {
    method: 'POST',
    path: '/payments/ping',
    headers: { 'holdfast-caller': 'orders' },
    readBody: () => new Uint8Array(),
    signal: new AbortController().signal,
  }

  const callerOf = (asked: typeof request & { readonly caller?: string }): string => {
    const incoming = arrive(entrance, asked)
    void identity().pass?.(incoming)
    return incoming.caller
  }

  assert.equal(callerOf(request), 'orders')
  assert.equal(callerOf({ ...request, caller: 'intruder' }), 'intruder')
})

test('one process holds at most 256 requests', async () => {
  const world = new ManualWorld()
  const entrance = entranceIn(world)
  const way = through([limit], entrance)
  for (let index = 0; index < 256; index += 1) entrance.gate.enter()

  const last = await refusalOf(way(arriving(world, 'orders')))
  entrance.gate.enter()
  const over = await refusalOf(way(arriving(world, 'orders')))

  assert.equal(last, undefined)
  assert.deepEqual([over?.code, over?.effect, over?.advice], ['HF_OVERLOADED', 'none', 'elsewhere'])
})

/** A server that computes for 10 ms a request, one after the other, and whoever asks it too often. */
async function overloaded(
  perSecond: number,
  seconds: number,
): Promise<Readonly<Record<string, { asked: number; inTime: number }>>> {
  const world = new ManualWorld()
  const entrance = entranceIn(world)
  let freeAtMs = 0
  const work: Way = async () => {
    const nowMs = world.clock.monotonicMs()
    entrance.pressure.admission.waited('queue', Math.max(0, freeAtMs - nowMs))
    freeAtMs = Math.max(freeAtMs, nowMs) + 10
    await new Promise<void>((resolve) => world.timers.after(freeAtMs - nowMs, resolve))
    return done
  }
  const way = through([admission, place], entrance, work)
  const classes: readonly Criticality[] = [
    'critical-plus',
    'critical',
    'sheddable-plus',
    'sheddable',
  ]
  const counts = Object.fromEntries(classes.map((each) => [each, { asked: 0, inTime: 0 }]))
  for (let index = 0; index < perSecond * seconds; index += 1) {
    const criticality = classes[index % 4] ?? 'critical'
    const count = counts[criticality] ?? assert.fail('a class')
    const trace = ((index * 37) % 256).toString(16).padStart(2, '0')
    world.timers.after((index * 1_000) / perSecond, () => {
      const beganMs = world.clock.monotonicMs()
      count.asked += 1
      const answered = async (): Promise<void> => {
        const refusal = await refusalOf(way(arriving(world, 'orders', criticality, trace)))
        if (refusal === undefined && world.clock.monotonicMs() - beganMs <= 200) count.inTime += 1
      }
      void answered()
    })
  }
  await world.advance(seconds * 1_000 + 5_000)
  assert.equal(world.timersPending, 0)
  return counts
}

test('at twice the capacity the capacity is used, and what is critical is served first', async () => {
  const counts = await overloaded(200, 8)

  const share = (name: string): number =>
    (counts[name]?.inTime ?? 0) / Math.max(1, counts[name]?.asked ?? 0)
  const inTime = Object.values(counts).reduce((sum, each) => sum + each.inTime, 0)
  assert.ok(inTime >= 0.85 * 100 * 8, `${inTime} of 800 were in time`)
  assert.ok(share('critical-plus') >= 0.95, `critical-plus ${share('critical-plus')}`)
  assert.ok(share('sheddable') <= 0.15, `sheddable ${share('sheddable')}`)
})

test('at half the capacity nothing is refused', async () => {
  const counts = await overloaded(50, 4)

  assert.ok(Object.values(counts).every(({ asked, inTime }) => asked === inTime))
})

test('a request that made room is answered in that moment', async () => {
  const world = new ManualWorld()
  const entrance = entranceIn(world)
  const { pressure } = entrance
  const told: (Told | undefined)[] = []
  const enter = through([admission, place], entrance, ({ stay }) => {
    if (stay !== undefined) pressure.waits(stay)
    return new Promise(() => undefined)
  })
  for (let index = 0; index < 30; index += 1) {
    void enter({
      ...arriving(world, 'a'),
      rest: { turnAway: (said) => told.push('status' in said ? toldIn(said) : undefined) },
    })
  }
  const called = pressure.enter(balance(), () => {})
  for (let call = 1; call <= 3; call += 1) {
    // oxlint-disable-next-line no-await-in-loop -- one is called after the other.
    await world.advance(10)
    pressure.waited(called, 'queue', 10)
    pressure.begins(called)
  }

  void enter({ ...arriving(world, 'b'), deadline: Deadline.in(world.clock, 300) })

  const { code, effect, advice } = told[0] ?? assert.fail('somebody made room')
  assert.deepEqual([code, effect, advice], ['HF_DEADLINE_EXHAUSTED', 'none', 'elsewhere'])
  assert.equal(told.length, 1)
})

test('who makes room after a neighbour was commanded for him is not told that nothing happened', async () => {
  for (const [hasCommanded, effect] of [
    [false, 'none'],
    [true, 'unknown'],
  ] as const) {
    const world = new ManualWorld()
    const entrance = entranceIn(world)
    let makeRoom: (() => void) | undefined
    entrance.pressure.enter = (newcomer, onDisplaced) => {
      makeRoom = onDisplaced
      return Pressure.prototype.enter.call(entrance.pressure, newcomer, onDisplaced)
    }
    const way = through([problem, timeout, place], entrance, (incoming) => {
      incoming.hasCommanded = hasCommanded
      return new Promise(() => undefined)
    })
    const { signal } = new AbortController()
    const answer = way({ ...arriving(world, 'a'), request: { signal } } as unknown as Incoming)

    makeRoom?.()

    // oxlint-disable-next-line no-await-in-loop -- two worlds, one after the other.
    const told = toldIn(await answer)
    assert.deepEqual([told?.code, told?.effect], ['HF_DEADLINE_EXHAUSTED', effect])
  }
})

// With the time limit a request that nobody wakes fails here, and does not hang for ever.
test('the handler of a request that made room never runs', { timeout: 5_000 }, async () => {
  const world = new ManualWorld()
  const due: (() => void)[] = []
  const { timers: plain } = world
  const after = (delayMs: number, run: () => void): (() => void) => plain.after(delayMs, run)
  const timers = { after, nextTurn: (run: () => void) => void due.push(run) }
  const entrance = entranceIn(Object.assign(world, { timers }))
  const { turns } = entrance.pressure
  for (let call = 0; call < 60; call += 1) {
    void turns.take({})
    // oxlint-disable-next-line no-await-in-loop -- it is learnt that a handler takes 10 ms.
    await world.advance(10)
    for (const run of due.splice(0)) run()
  }
  const { pressure } = entrance
  const until = (leftMs: number): Newcomer => {
    return { ...balance(), untilMs: world.clock.monotonicMs() + leftMs }
  }
  const others = Array.from({ length: 30 }, () => pressure.enter(until(5_000), () => {}))
  for (const other of others) {
    // oxlint-disable-next-line no-await-in-loop -- one is called after the other.
    await world.advance(10)
    pressure.waited(other, 'queue', 10)
    pressure.begins(other)
  }
  const stay = pressure.enter(until(200), () => {})
  let hasRun = false
  const enter = through([turn], entrance, async () => {
    hasRun = true
    return done
  })
  void turns.take({})
  const waiting = refusalOf(enter({ ...arriving(world, 'a'), stay }))

  pressure.enter(until(330), () => {})

  assert.equal((await waiting)?.code, 'HF_DEADLINE_EXHAUSTED')
  assert.equal(hasRun, false)
})

test('F1, F2: a refusal is written once, and what one answer carries no other one does', () => {
  const refuse = prepared('HF_OVERLOADED', { detail: 'there is too much', advice: 'elsewhere' })

  const one = refuse(2_001)
  const other = refuse()
  one.headers['traceparent'] = '00-1'

  assert.equal(one.body, other.body)
  assert.deepEqual(toldIn(one), { ...toldIn(other), retryAfter: '3' })
  assert.equal(other.headers['retry-after'], '1')
  assert.equal(other.headers['traceparent'], undefined)
})

test('what is refused under load is not serialised, sets no timer, reads no body, and is a fact', async () => {
  const world = new ManualWorld()
  const facts: Fact[] = []
  const entrance = entranceIn(world)
  const site = { ...entrance.site, observe: (fact: Fact) => facts.push(fact) }
  const whole = { ...entrance, site, router: router(site.service) }
  for (let index = 0; index < 256; index += 1) entrance.gate.enter()
  const way = compile(whole)
  const ask = async (): Promise<Reply> =>
    way(
      arrive(whole, {
        method: 'POST',
        path: '/payments/authorize',
        headers: {},
        readBody: () => assert.fail('N1: nothing is read of what is refused'),
        signal: new AbortController().signal,
      }),
    )

  const [one, other] = [await ask(), await ask()]

  assert.equal(toldIn(one)?.code, 'HF_OVERLOADED')
  assert.equal(one.body, other.body)
  assert.notEqual(one.headers['traceparent'], other.headers['traceparent'])
  assert.equal(world.timersPending, 0)
  const codes = facts.map((fact) => (fact.fact === 'served' ? fact.code : fact.fact))
  assert.deepEqual(codes, ['HF_OVERLOADED', 'HF_OVERLOADED'])
})

test("what a service of ours sheds keeps a circuit closed, and a stranger's 503 opens it", () => {
  const codes: readonly Code[] = ['HF_OVERLOADED', 'HF_DEADLINE_EXHAUSTED', 'HF_DRAINING']
  const said = [...codes, 'HF_CALL_REJECTED' as const].map(
    (code) => outcomeMeanings[classOf(code, 'none')].circuit,
  )

  assert.deepEqual(said, ['success', 'success', 'success', 'failure'])
})

test('a failure that an edge below has retried in vain is answered with `holdfast-retry: never`', async () => {
  const shop = await paymentsShop(undefined, {
    beforePay: async (call) => call(audit.note, { orderId: 'o1' }),
  })

  const answer = await shop.send({
    path: '/payments/pay',
    body: { orderId: 'o1', cents: 5 },
    headers: { 'idempotency-key': 'k1' },
  })

  assert.equal(shop.network.sent.length, 3)
  assert.equal(answer.status, 503)
  assert.equal(answer.headers['holdfast-retry'], 'never')
})
