/**
 * Tests that the pipeline unwinds every stage that it entered, and that the nearest error handler
 * handles each error. The stages record their calls, and each one can continue, respond, wait,
 * handle errors or throw.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import type { ServerContext, Stage, RequestContext, OnRequest, Continuation } from './types.ts'
import { composePipeline } from './run-pipeline.ts'
import { createReply } from '../../core/http/problem-details.ts'

type Behavior =
  | 'passes'
  | 'passes later'
  | 'handles errors'
  | 'wraps'
  | 'responds'
  | 'responds later'
  | 'throws'

const okReply = createReply(200, 'null', false)
const bug = new TypeError('a bug in a stage')

// The pipeline reads only the clock from the server context, and nothing from the request.
const server = {
  serviceContext: { world: { clock: { monotonicMs: () => 7 } } },
} as unknown as ServerContext
const request = {} as RequestContext

const passes: Readonly<Record<Behavior, OnRequest>> = {
  passes: () => undefined,
  'passes later': async () => undefined,
  'handles errors': () => undefined,
  wraps: () => undefined,
  responds: () => okReply,
  'responds later': async () => okReply,
  throws: () => {
    throw bug
  },
}

function createStage(behavior: Behavior, index: number, seen: string[]): Stage {
  const name = String(index)
  const create: Stage['create'] = () => ({
    onRequest: (each) => {
      seen.push(`in ${name}`)
      return passes[behavior](each)
    },
    onResponse: (_each, _reply, nowMs) => {
      assert.equal(nowMs, 7)
      seen.push(`back ${name}`)
    },
    ...(behavior === 'handles errors' ? { onError: () => createReply(500, name, false) } : {}),
    ...(behavior === 'wraps' ? { around: (_each, continuation) => continuation.proceed() } : {}),
  })
  return { name, why: '', create }
}

const behaviors = fc.array(
  fc.constantFrom<Behavior>(
    'passes',
    'passes later',
    'handles errors',
    'wraps',
    'responds',
    'responds later',
    'throws',
  ),
  { maxLength: 8 },
)

test('server-stages-unwind-in-reverse, response-skips-later-stages: each stage that passed the request on is unwound once, in reverse order', async () => {
  await fc.assert(
    fc.property(behaviors, async (chosen) => {
      const seen: string[] = []
      const all: readonly Behavior[] = [...chosen, 'responds']
      const stages = all.map((behavior, index) => createStage(behavior, index, seen))

      await composePipeline(stages, server)(request).catch(() => undefined)

      const end = all.findIndex(
        (behavior) => behavior.startsWith('responds') || behavior === 'throws',
      )
      const passed = Array.from({ length: end }, (_, index) => index)
      assert.deepEqual(seen, [
        ...passed.map((index) => `in ${index}`),
        `in ${end}`,
        ...passed.toReversed().map((index) => `back ${index}`),
      ])
    }),
    { seed: 5 },
  )
})

test('nearest-hook-handles-the-error: an error is handled by the nearest outer onError hook, or is thrown if there is none', async () => {
  await fc.assert(
    fc.property(behaviors, async (above) => {
      const all: readonly Behavior[] = [
        ...above.filter((behavior) => !behavior.startsWith('responds')),
        'throws',
      ]
      const stages = all.map((behavior, index) => createStage(behavior, index, []))

      const outcome = await composePipeline(
        stages,
        server,
      )(request).catch((error: unknown) => error)

      const handlerIndex = all.slice(0, all.indexOf('throws')).lastIndexOf('handles errors')
      if (handlerIndex === -1) assert.equal(outcome, bug)
      else assert.deepEqual(outcome, createReply(500, String(handlerIndex), false))
    }),
    { seed: 5 },
  )
})

test('one-response-per-request: an early response unwinds the outer stages at once, and the inner stages unwind when the work ends', async () => {
  const seen: string[] = []
  const work = Promise.withResolvers<undefined>()
  const passed: Continuation[] = []
  const exit: Stage = {
    name: 'exit',
    why: '',
    create: () => ({
      around: (_each, continuation) => {
        passed.push(continuation)
        continuation.proceed()
      },
      onResponse: () => seen.push('back exit'),
    }),
  }
  const works: Stage = { name: 'works', why: '', create: () => ({ onRequest: () => work.promise }) }
  const [above, below, end] = ['handles errors', 'passes', 'responds'] as const
  const stages = [
    createStage(above, 0, seen),
    exit,
    createStage(below, 2, seen),
    works,
    createStage(end, 4, seen),
  ]
  const response = composePipeline(stages, server)(request)

  for (const result of [new Error('late'), okReply]) passed[0]?.respondEarly(result)

  assert.deepEqual(await response, createReply(500, '0', false))
  assert.deepEqual(seen, ['in 0', 'in 2', 'back 0'])
  work.resolve(undefined)
  await work.promise
  assert.deepEqual(seen.slice(3), ['in 4', 'back 2', 'back exit'])
})

test('an error in onResponse is handled like any other, and the remaining stages still unwind', async () => {
  const seen: string[] = []
  const broken: Stage = {
    name: 'broken',
    why: '',
    create: () => ({
      onResponse: () => {
        throw bug
      },
    }),
  }
  const stages = [
    createStage('handles errors', 0, seen),
    createStage('passes', 1, seen),
    broken,
    createStage('responds', 3, seen),
  ]

  assert.deepEqual(await composePipeline(stages, server)(request), createReply(500, '0', false))
  assert.deepEqual(seen, ['in 0', 'in 1', 'in 3', 'back 1', 'back 0'])
})
