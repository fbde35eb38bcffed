/**
 * Tests that every stage that lets a request through also runs in the response phase. The stages
 * record when they run, and any of them may end the call, wait or throw.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import type {
  EdgeRuntime,
  ResponseHook,
  CallResult,
  Next,
  RequestHook,
  CallContext,
  Stage,
  Interceptor,
} from './types.ts'
import { identity, composePipeline } from './run-pipeline.ts'

type Behavior =
  | 'passes'
  | 'passes later'
  | 'passes, with an async response hook'
  | 'passes, then throws in the response hook'
  | 'io succeeds'
  | 'wraps'
  | 'ends'
  | 'ends later'
  | 'io rejects'
  | 'io throws synchronously'
  | 'io returns an invalid value'
  | 'throws'
  | 'throws later'

const result: CallResult = { kind: 'ok', value: 1, degraded: undefined, attempts: 1 }
const bug = new TypeError('a bug in a stage')

// The runner uses only the clock of the `EdgeRuntime`, and reads nothing from the call.
const runtime = { caller: { world: { clock: { monotonicMs: () => 7 } } } } as unknown as EdgeRuntime
const call = {} as CallContext

const requestHooks: Readonly<Partial<Record<Behavior, RequestHook>>> = {
  'passes later': async () => undefined,
  ends: () => result,
  'ends later': async () => result,
  throws: () => {
    throw bug
  },
  'throws later': async () => {
    throw bug
  },
}

const responseHooks: Readonly<Partial<Record<Behavior, ResponseHook>>> = {
  'passes, with an async response hook': async (_call, received) => received ?? result,
  'passes, then throws in the response hook': () => {
    throw bug
  },
}

function createStage(behavior: Behavior, position: number, seen: string[]): Stage {
  return {
    name: String(position),
    why: '',
    create: () => createInterceptor(behavior, String(position), seen),
  }
}

function createInterceptor(behavior: Behavior, name: string, seen: string[]): Interceptor {
  if (behavior === 'wraps') return { around: createWrapper(name, seen) }
  if (behavior.startsWith('io ')) return createAsyncStage(behavior, name, seen)
  return {
    onRequest: (each) => {
      seen.push(`out ${name}`)
      return requestHooks[behavior]?.(each)
    },
    onResponse: (each, received, nowMs) => {
      assert.equal(nowMs, 7)
      seen.push(`back ${name}`)
      return responseHooks[behavior]?.(each, received, nowMs)
    },
  }
}

function createWrapper(name: string, seen: string[]): (next: Next) => Next {
  return (next) => async (each) => {
    seen.push(`out ${name}`)
    return next(each).finally(() => seen.push(`back ${name}`))
  }
}

function createAsyncStage(behavior: Behavior, name: string, seen: string[]): Interceptor {
  return {
    start: () => {
      seen.push(`out ${name}`)
      if (behavior === 'io throws synchronously') throw new Error('a synchronous error')
      return behavior === 'io rejects'
        ? Promise.reject(new Error('no response'))
        : Promise.resolve()
    },
    onResolved: () => {
      if (behavior === 'io returns an invalid value') throw new Error('invalid value')
      return undefined
    },
    onRejected: () => result,
  }
}

function endsRequestPhase(behavior: Behavior): boolean {
  return /^ends|^throws|^io (?!succeeds)/.test(behavior)
}

const behaviors = fc.array(
  fc.constantFrom<Behavior>(
    'passes',
    'passes later',
    'passes, with an async response hook',
    'passes, then throws in the response hook',
    'io succeeds',
    'wraps',
    'ends',
    'ends later',
    'io rejects',
    'io throws synchronously',
    'io returns an invalid value',
    'throws',
    'throws later',
  ),
  { maxLength: 8 },
)

test('client-stages-unwind-in-reverse, ended-call-only-unwinds: response hooks run in reverse order for exactly the stages that let the call continue', async () => {
  await fc.assert(
    fc.property(behaviors, async (before) => {
      const seen: string[] = []
      const sequence = [...before, 'ends' as const]
      const stages = sequence.map((behavior, position) => createStage(behavior, position, seen))

      const received = await composePipeline(stages, runtime)(call, identity).catch(
        (error: unknown) => error,
      )

      const last = sequence.findIndex(endsRequestPhase)
      const passed = sequence.slice(0, last)
      const back = passed.flatMap((behavior, position) =>
        behavior === 'io succeeds' ? [] : [`back ${position}`],
      )
      const out = Array.from({ length: last + 1 }, (_, position) => `out ${position}`)
      const shouldThrow =
        sequence[last]?.startsWith('throws') === true ||
        passed.some((behavior) => behavior.includes('then throws'))
      assert.deepEqual(seen, [...out, ...back.toReversed()])
      assert.equal(received, shouldThrow ? bug : result)
    }),
    { seed: 5, numRuns: 500 },
  )
})

test('clock-is-read-once: response hooks share one clock reading, which is refreshed after a wait', async () => {
  let nowMs = 0
  const world = { clock: { monotonicMs: () => (nowMs += 1) } }
  const times: number[] = []
  const recording: Interceptor = { onResponse: (_call, _result, atMs) => void times.push(atMs) }
  const waiting: Interceptor = { onResponse: async () => result }
  const interceptors: readonly Interceptor[] = [
    recording,
    recording,
    waiting,
    recording,
    { onRequest: () => result },
  ]
  const stages = interceptors.map((interceptor) => ({
    name: '',
    why: '',
    create: () => interceptor,
  }))

  await composePipeline(stages, { caller: { world } } as unknown as EdgeRuntime)(call, identity)

  assert.equal(times.length, 3)
  assert.equal(times[1], times[2])
  assert.ok((times[1] ?? 0) > (times[0] ?? 0), String(times))
})

test('a stage without an interceptor is skipped, and a response hook can replace the result', async () => {
  const replacement: CallResult = { kind: 'ok', value: 2, degraded: 'fallback', attempts: 1 }
  const stages: readonly Stage[] = [
    { name: 'none', why: '', create: () => undefined },
    { name: 'replaces', why: '', create: () => ({ onResponse: () => replacement }) },
    { name: 'responds', why: '', create: () => ({ onRequest: () => result }) },
  ]

  assert.equal(await composePipeline(stages, runtime)(call, identity), replacement)
})
