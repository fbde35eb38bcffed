/**
 * Tests that every policy of an edge applies unchanged to a wrapped function. The functions follow
 * a script, ignore their signal or throw, and run on a manual clock.
 */
import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { HoldfastError, isHoldfastError } from '../../core/base/errors/error.ts'
import { command, contract, query } from '../model/contract.ts'
import { edge, type EdgeOptions } from '../model/edge.ts'
import { Refused } from '../../core/model/refused.ts'
import { unchecked } from '../../core/model/unchecked.ts'
import { currentContext } from '../../core/telemetry/context.ts'
import type { TelemetryEvent } from '../../core/telemetry/events.ts'
import { z } from 'zod'
import { ManualWorld, settle } from '../../../test/support/manual-world.ts'
import { clientStages } from './client-pipeline.ts'
import type { ErrorClassification } from '../../core/http/status.ts'
import { buildFunctionStages, wrapFunctions } from './wrap.ts'

const stripe = contract('stripe', {
  charge: command({
    input: z.object({ orderId: z.string(), cents: z.int() }),
    output: z.object({ id: z.string() }),
    refuses: { declined: z.object({ reason: z.string() }) },
    idempotencyKey: ({ orderId }) => orderId,
  }),
  note: command({ input: unchecked<string>() }),
  rate: query({ input: unchecked<string>(), output: z.number() }),
})

const order = { orderId: 'o1', cents: 500 }
const throttled = new HoldfastError('HF_QUOTA_EXCEEDED', { detail: 'slowly', retryAfterMs: 300 })

/** Creates an edge with a one-second deadline and the given options. */
function createEdge(options: Partial<EdgeOptions<typeof stripe>> = {}) {
  return edge(stripe, { only: 'all', deadline: '1s', ...options })
}

/**
 * Each step is the result of one attempt, and the last step repeats. A step that is an error is
 * thrown.
 */
function script<T>(...steps: readonly (T | Error)[]): { next: () => T; count: () => number } {
  let count = 0
  const next = (): T => {
    const step = steps[Math.min(count, steps.length - 1)]
    count += 1
    if (step instanceof Error) throw step
    return step as T
  }
  return { next, count: () => count }
}

test('wrapped-functions-use-client-stages: a wrapped function has the stages of a remote call in the same order, except the network stages', () => {
  const stages = buildFunctionStages({ run: () => 1, classifyError: () => undefined })

  const shared = stages.slice(0, -1)
  assert.deepEqual(
    shared,
    clientStages.filter((stage) => shared.includes(stage)),
  )
  assert.deepEqual(
    clientStages.filter((stage) => !shared.includes(stage)).map(({ name }) => name),
    ['external request', 'endpoint', 'headers', 'transport', 'response validation'],
  )
  assert.equal(stages.at(-1)?.name, 'function')
})

test('a function receives its parsed input, the same key for all attempts, and its remaining time', async () => {
  const world = new ManualWorld()
  const seen: unknown[] = []
  const { next } = script<{ id: string }>(new Error('reset'), { id: 'ch1' })
  const { charge } = wrapFunctions(
    createEdge(),
    {
      charge: (input, { idempotencyKey, attempt, remainingMs, signal }) => {
        seen.push([input, idempotencyKey, attempt, remainingMs <= 1_000, signal.aborted])
        return next()
      },
    },
    { world },
  )

  assert.deepEqual(await world.run(charge(order)), { id: 'ch1' })
  assert.deepEqual(seen, [
    [order, 'o1', 1, true, false],
    [order, 'o1', 2, true, false],
  ])
})

test('a thrown error has an unknown effect, so it is retried only with an idempotency key', async () => {
  const world = new ManualWorld()
  const keyed = script<{ id: string }>(new Error('reset'))
  const plain = script<void>(new Error('reset'))
  const both = wrapFunctions(createEdge(), { charge: keyed.next, note: plain.next }, { world })

  const first = await world.run(both.charge.outcome(order))
  const second = await world.run(both.note.outcome('hello'))

  assert.deepEqual([first.kind, keyed.count()], ['unknown', 2])
  assert.deepEqual([second.kind, plain.count()], ['unknown', 1])
  assert.ok('error' in second && /the function threw: reset/.test(second.error.message))
})

test('a thrown HoldfastError keeps its effect and its Retry-After', async () => {
  const world = new ManualWorld()
  const { next, count } = script<void>(throttled, undefined)
  const { note } = wrapFunctions(createEdge({ ops: {} }), { note: next }, { world })

  const outcome = await world.run(note.outcome('hello'))

  assert.equal(outcome.kind, 'failed')
  assert.ok('error' in outcome && outcome.error.retryAfterMs === 300)
  assert.equal(count(), 1, 'a command without an idempotency key has only one attempt')
})

test('after a function is throttled, all calls over the edge wait for its Retry-After', async () => {
  const world = new ManualWorld()
  const { next, count } = script<void>(throttled, undefined)
  const { note } = wrapFunctions(createEdge({ ops: {} }), { note: next }, { world })
  await world.run(note.outcome('hello'))

  const later = note.outcome('hello')
  await world.advance(299)
  const countEarly = count()

  assert.equal((await world.run(later)).kind, 'ok')
  assert.deepEqual([countEarly, count()], [1, 2])
})

test('`classifyError` determines the outcome and the retries of a thrown error', async () => {
  const cases: readonly [ErrorClassification, kind: string, attempts: number][] = [
    [{ kind: 'not-sent' }, 'failed', 3],
    [{ kind: 'busy' }, 'failed', 3],
    [{ kind: 'throttled', retryAfterMs: 10 }, 'failed', 3],
    [{ kind: 'denied' }, 'failed', 1],
    [{ kind: 'unknown' }, 'unknown', 2],
  ]
  for (const [thrown, kind, attempts] of cases) {
    const world = new ManualWorld()
    const { next, count } = script<{ id: string }>(new Error('no'))
    const { charge } = wrapFunctions(
      createEdge({ deadline: '9s' }),
      { charge: next },
      {
        world,
        classifyError: () => thrown,
      },
    )
    const outcome = await world.run(charge.outcome(order))
    assert.deepEqual([outcome.kind, count()], [kind, attempts], thrown.kind)
  }
})

test('function-attempts-time-out: a function that ignores its signal times out at the deadline and keeps its slot until it returns', async () => {
  const world = new ManualWorld()
  let running = 0
  let peak = 0
  const ignoreSignal = async (): Promise<number> => {
    running += 1
    peak = Math.max(peak, running)
    await new Promise<void>((resolve) => world.timers.after(5_000, resolve))
    running -= 1
    return 1
  }
  const limitedEdge = createEdge({
    deadline: '100ms',
    concurrency: { perInstance: 2, queue: 0 },
    ops: { rate: { retry: { maxAttempts: 1 }, breaker: false } },
  })
  const { rate } = wrapFunctions(limitedEdge, { rate: ignoreSignal }, { world })

  const first = await world.run(Promise.all([1, 2, 3].map(async () => rate.outcome('eur'))))
  const atMs = world.clock.monotonicMs()
  await world.advance(1_000)
  const second = await world.run(rate.outcome('eur'))
  await world.advance(5_000)
  const third = rate.outcome('eur')
  await settle()

  const codes = first.map((each) => ('error' in each ? each.error.code : each.kind))
  assert.deepEqual(codes, ['HF_CALL_TIMEOUT', 'HF_CALL_TIMEOUT', 'HF_BULKHEAD_FULL'])
  assert.equal(atMs, 100)
  assert.ok('error' in second && second.error.code === 'HF_BULKHEAD_FULL')
  assert.deepEqual([peak, running], [2, 1], 'the slots are released once the functions return')
  await world.run(third)
  await world.advance(9_000)
})

test("canceling a call ends it immediately and aborts the function's signal", async () => {
  const world = new ManualWorld()
  const controller = new AbortController()
  let abortReason: unknown
  const { rate } = wrapFunctions(
    createEdge(),
    {
      rate: (_, { signal }) => {
        signal.addEventListener('abort', () => (abortReason = signal.reason))
        return new Promise<number>(() => {})
      },
    },
    { world },
  )

  const call = rate.outcome('eur', { signal: controller.signal })
  await settle()
  controller.abort('the reader closed the page')
  const outcome = await world.run(call)

  assert.equal(outcome.kind, 'unknown')
  assert.equal(abortReason, 'the reader closed the page')
  assert.equal(world.clock.monotonicMs(), 0)
  assert.equal(getEventListeners(controller.signal, 'abort').length, 0)
})

test('return-values-are-validated: the return value is validated, and a declared business error is a refusal', async () => {
  const world = new ManualWorld()
  const outputs = script<unknown>({ id: 7 }, { id: 'ch1' })
  const client = wrapFunctions(
    createEdge({ ops: { charge: { retry: { maxAttempts: 1 } } } }),
    {
      charge: (_input, { refuse }) => {
        const output = outputs.next()
        // The cast simulates an untyped function, which can return anything.
        return outputs.count() > 2
          ? refuse.declined({ reason: 'no money' })
          : (output as { id: string })
      },
    },
    { world },
  )

  const wrong = await world.run(client.charge.outcome(order))
  const right = await world.run(client.charge.outcome(order))
  const declined = await world.run(client.charge.outcome(order))

  assert.ok('error' in wrong && wrong.error.code === 'HF_RESPONSE_INVALID')
  assert.equal(right.kind, 'ok')
  assert.deepEqual(declined, {
    kind: 'refused',
    refusal: { code: 'declined', data: { reason: 'no money' } },
  })
  await assert.rejects(world.run(client.charge(order)), Refused)
})

test('the breaker, the cache and the fallback apply to a function as they do to a service', async () => {
  const world = new ManualWorld()
  const events: TelemetryEvent[] = []
  const broken = script<number>(7, new Error('down'))
  const resilientEdge = createEdge({
    ops: {
      rate: {
        retry: { maxAttempts: 1 },
        breaker: { minCalls: 3 },
        cache: { maxAge: '1s' },
        fallback: 1,
      },
    },
  })
  const { rate } = wrapFunctions(
    resilientEdge,
    { rate: broken.next },
    { world, onTelemetry: (event) => events.push(event) },
  )

  assert.deepEqual([await world.run(rate('eur')), await world.run(rate('eur'))], [7, 7])
  assert.equal(broken.count(), 1, 'the second call is served from the cache')
  for (const currency of ['usd', 'gbp', 'chf', 'sek', 'nok'])
    assert.deepEqual(await world.run(rate.outcome(currency)), {
      kind: 'ok',
      value: 1,
      degraded: true,
    })
  assert.equal(broken.count(), 3, 'after three results, two of them failures, the circuit is open')
  assert.equal(events.filter(({ type }) => type === 'call.completed').length, 7)
})

test("a nested call inherits the deadline of the function's attempt", async () => {
  const world = new ManualWorld()
  let inherited: number | undefined
  const inner = wrapFunctions(
    createEdge({ deadline: '60s' }),
    {
      rate: (_, { remainingMs }) => (inherited = remainingMs),
    },
    { world },
  )
  const outer = wrapFunctions(
    createEdge({ deadline: '400ms', ops: { rate: { retry: { maxAttempts: 1 } } } }),
    {
      rate: async (currency) => {
        assert.ok(currentContext()?.deadline !== undefined)
        return inner.rate(currency)
      },
    },
    { world },
  )

  await world.run(outer.rate('eur'))

  assert.ok(inherited !== undefined && inherited <= 400, `${inherited} ms`)
})

test('unenforceable-policy-throws: wrapping throws for a hedged or unknown operation', () => {
  const world = new ManualWorld()
  const hedged = createEdge({ ops: { rate: { hedge: true } } })

  assert.throws(() => wrapFunctions(hedged, { rate: () => 1 }, { world }), /no second endpoint/)
  const unknownFunctions: object = { pay: () => 1 }
  assert.throws(
    () => wrapFunctions(createEdge(), unknownFunctions, { world }),
    /no operation 'pay'/,
  )
})

test('calls leave no slots, timers or listeners behind and never exceed the concurrency limit', async () => {
  const behavior = fc.record({
    how: fc.constantFrom('ok', 'throws', 'not-sent', 'ignores-signal', 'invalid'),
    durationMs: fc.integer({ min: 0, max: 300 }),
  })
  const plan = fc.record({
    behaviors: fc.array(behavior, { minLength: 1, maxLength: 10 }),
    calls: fc.array(
      fc.record({
        atMs: fc.integer({ min: 0, max: 200 }),
        abortAfterMs: fc.integer({ min: 1, max: 500 }),
      }),
      { minLength: 1, maxLength: 12 },
    ),
  })
  const limitedEdge = createEdge({
    deadline: '250ms',
    concurrency: { perInstance: 3, queue: 2, queueTimeout: '30ms' },
    ops: { rate: { retry: { maxAttempts: 3 } } },
  })
  await fc.assert(
    fc.property(plan, async ({ behaviors, calls }) => {
      const world = new ManualWorld()
      const state = { started: 0, running: 0, peak: 0 }
      const sleep = async (ms: number): Promise<void> =>
        new Promise((resolve) => void world.timers.after(ms, resolve))
      const run = async (
        _: string,
        { signal }: { readonly signal: AbortSignal },
      ): Promise<number> => {
        const { how, durationMs } =
          behaviors[state.started % behaviors.length] ?? assert.fail('expected a scripted behavior')
        state.started += 1
        state.running += 1
        state.peak = Math.max(state.peak, state.running)
        await sleep(how === 'ignores-signal' ? 700 : durationMs).finally(() => (state.running -= 1))
        if (how === 'throws' || signal.aborted) throw new Error('threw')
        if (how === 'not-sent') throw new HoldfastError('HF_CALL_NOT_SENT', { detail: 'refused' })
        // The cast simulates an untyped function, which can return anything.
        return how === 'invalid' ? ('seven' as unknown as number) : 7
      }
      const { rate } = wrapFunctions(limitedEdge, { rate: run }, { world })
      const signals: AbortSignal[] = []
      const runCall = async ({ atMs, abortAfterMs }: (typeof calls)[number]): Promise<void> => {
        await sleep(atMs)
        const controller = new AbortController()
        signals.push(controller.signal)
        const cancel = world.timers.after(abortAfterMs, () => controller.abort(new Error('left')))
        const beganMs = world.clock.monotonicMs()
        const outcome = await rate.outcome('eur', { signal: controller.signal })
        cancel()
        assert.ok(world.clock.monotonicMs() - beganMs <= 250)
        if ('error' in outcome) assert.ok(isHoldfastError(outcome.error))
        else assert.deepEqual(outcome, { kind: 'ok', value: 7, degraded: false })
      }
      await world.run(Promise.all(calls.map(runCall)))
      await world.advance(2_000)

      assert.ok(state.peak <= 3, `${state.peak} ran at once`)
      assert.equal(state.running, 0)
      assert.equal(world.timersPending, 0)
      const listeners = signals.map((each) => getEventListeners(each, 'abort').length)
      assert.deepEqual(
        listeners,
        listeners.map(() => 0),
      )
      const probes = await world.run(
        Promise.allSettled([1, 2, 3].map(async () => rate.outcome('eur'))),
      )
      const full = probes.filter(
        (each) =>
          each.status === 'fulfilled' &&
          'error' in each.value &&
          each.value.error.code === 'HF_BULKHEAD_FULL',
      )
      assert.equal(full.length, 0, 'every slot is released')
    }),
    { numRuns: 150 },
  )
})

test('a function does not run for a call that is already canceled', async () => {
  const world = new ManualWorld()
  const { next, count } = script<void>(undefined)
  const { note } = wrapFunctions(
    createEdge(),
    { charge: () => ({ id: 'ch1' }), note: next },
    { world },
  )

  const outcome = await world.run(note.outcome('o1', { signal: AbortSignal.abort() }))

  assert.equal(count(), 0)
  assert.equal(outcome.kind, 'failed')
})
