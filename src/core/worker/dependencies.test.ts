import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { type } from 'arktype'
import * as v from 'valibot'
import { z } from 'zod'
import { configuration } from '../model/configuration.ts'
import { contract } from '../../calls/model/contract.ts'
import { dependency, type Dependency, replace } from '../model/dependency.ts'
import type { Schema } from '../model/schema.ts'
import { service, type Service } from '../../services/model/service.ts'
import { sql } from '../model/executor.ts'
import { ManualWorld } from '../../../test/support/manual-world.ts'
import { borrowPool } from './borrowed-pool.ts'
import {
  checkConfigurations,
  checkReplacements,
  type DependencySources,
  Dependencies,
} from './dependencies.ts'

const db = sql({ migrations: new URL('file:///nowhere/') })

function declare(dependencies: readonly Dependency[], name = 'shop'): Service {
  return service(contract(name, {}), db, { dependencies, handlers: {} })
}

const pool = borrowPool(declare([]), () => Promise.reject(new Error('no database')))

function create(dependencies: readonly Dependency[], sources: DependencySources = {}) {
  const world = new ManualWorld()
  return {
    world,
    running: new Dependencies(declare(dependencies), world.timers, sources, pool),
  }
}

const listing = (...lists: (readonly Dependency[])[]) =>
  lists.map((dependencies) => ({ dependencies }))

const never = (): Promise<never> => new Promise(() => {})

test('created-dependencies-close-once: instances close in reverse order, even if one throws and one hangs', async () => {
  const closed: string[] = []
  const close = (name: string): unknown => {
    closed.push(name)
    if (name === 'c') throw new Error('cannot close')
    return name === 'b' ? never() : undefined
  }
  const { world, running } = create(
    ['a', 'b', 'c'].map((name) => dependency(name, () => name, { close })),
  )
  await running.open()

  const closing = running.close()
  await world.advance(10_000)

  assert.deepEqual(await closing, ['c', 'b'])
  assert.deepEqual(closed, ['c', 'b', 'a'])
  assert.equal(world.timersPending, 0)
})

test('dependency-hooks-time-out: a factory that takes too long fails the start, and its late instance is closed', async () => {
  const closed: string[] = []
  const options = { close: (name: string) => closed.push(name) }
  const late = Promise.withResolvers<string>()
  const { world, running } = create([
    dependency('a', () => 'a', options),
    dependency('b', () => late.promise, options),
  ])

  const failed = assert.rejects(running.open(), { code: 'HF_DEPENDENCY_FAILED', message: /'b'/ })
  const closing = running.close()
  await world.advance(30_000)
  await Promise.all([failed, closing])
  late.resolve('b')
  await world.advance(0)

  assert.deepEqual(closed, ['a', 'b'])
})

test('a dependency can use only those that are listed before it', async () => {
  const first = dependency('first', () => 1)
  const second = dependency('second', ({ use }) => use(first) + 1)
  const { running } = create([first, second])

  await running.open()

  assert.equal(running.use(second), 2)
  assert.throws(() => running.use(dependency('first', () => 'other')), /it is not listed/)
  await assert.rejects(create([second, first]).running.open(), /before it is created/)
  assert.throws(() => declare([first, first]), /two dependencies have the name 'first'/)
})

test('an override replaces both the factory and `close`', async () => {
  const real = dependency<string>('mailer', () => assert.fail(), { close: () => assert.fail() })
  const { running } = create([real], { replacements: [replace(real, () => 'fake')] })

  await running.open()

  assert.equal(running.use(real), 'fake')
  assert.deepEqual(await running.close(), [])
})

test('an override must match exactly one declaration', () => {
  const mailer = dependency('mailer', () => 1)
  const fake = replace(mailer, () => 2)

  checkReplacements(listing([mailer], [mailer]), [fake])
  assert.throws(() => checkReplacements(listing([]), [fake]), /no listed dependency/)
  assert.throws(() => checkReplacements(listing([mailer]), [fake, fake]), /replaced twice/)
  assert.throws(
    () => checkReplacements(listing([mailer], [dependency('mailer', () => '')]), [fake]),
    /2 different/,
  )
})

test('a configuration error names every variable and shows no value', async () => {
  const quoting = z.string().refine(() => false, { error: ({ input }) => `got ${String(input)}` })
  const throwing = z.string().transform((value) => assert.fail(value))
  const environment = { TOKEN: 'hunter2', FEE: '' }
  const describeFailure = (schema: z.ZodType): Promise<string> =>
    create([configuration('shop', schema)], { environment })
      .running.open()
      .then(
        () => '',
        (error: unknown) => inspect(error, { depth: 9 }),
      )

  const invalid = await describeFailure(z.object({ TOKEN: quoting, FEE: z.coerce.number() }))
  const thrown = await describeFailure(z.object({ TOKEN: throwing }))

  assert.match(invalid, /TOKEN is invalid; FEE is not set/)
  assert.match(thrown, /HF_CONFIG_INVALID/)
  assert.doesNotMatch(invalid + thrown, /hunter2/)
})

const mail = configuration('mail', z.object({ SMTP_URL: z.url() }))
const fees = configuration('fees', z.object({ FEE: z.coerce.number() }))
const BOTH_PROBLEMS =
  "configuration 'mail': SMTP_URL is not set, expected a URL; configuration 'fees': FEE is not set, expected a number"

test('invalid-configurations-are-listed-together: a service reports all its configurations and closes earlier dependencies', async () => {
  const closed: string[] = []
  const first = dependency('first', () => 'first', { close: (name) => closed.push(name) })
  const { running } = create([first, mail, dependency('later', () => assert.fail()), fees])

  await assert.rejects(running.open(), { code: 'HF_CONFIG_INVALID', detail: BOTH_PROBLEMS })
  await running.close()

  assert.deepEqual(closed, ['first'])
})

test('invalid-configurations-are-listed-together: each configuration of a system is reported once, unless it is replaced', async () => {
  const services = listing([mail], [mail, fees])
  const { timers } = new ManualWorld()

  await assert.rejects(checkConfigurations(services, timers, {}), { detail: BOTH_PROBLEMS })
  await checkConfigurations(services, timers, {
    environment: { FEE: '1' },
    replacements: [replace(mail, () => ({ SMTP_URL: '' }))],
  })
})

test('dependency-hooks-time-out: a schema that never finishes fails the check', async () => {
  const world = new ManualWorld()
  const slow = configuration('slow', z.object({}).refine(never))

  const checking = checkConfigurations([declare([slow])], world.timers, {})

  await Promise.all([assert.rejects(checking, /did not finish/), world.advance(30_000)])
})

test('a configuration error says what the schema expects', async () => {
  const cases: readonly (readonly [Schema, string | undefined])[] = [
    [z.object({ X: z.coerce.number().int().min(1) }), 'an integer, at least 1'],
    [z.object({ X: z.enum(['live', 'test']).default('test') }), 'one of "live", "test"'],
    [z.object({ X: z.string().min(32) }), 'a string, of length 32 or more'],
    [z.object({ X: z.string().regex(/^sk_/) }), 'a match for /^sk_/'],
    [z.object({ X: z.stringbool() }), 'true or false'],
    [z.object({ X: z.url(), Y: z.coerce.bigint().optional() }), 'a URL'],
    [z.object({ X: z.email() }).transform(({ X }) => X), 'an email address'],
    [
      z.object({
        X: z
          .string()
          .refine(() => false)
          .describe('a PEM key'),
      }),
      'a PEM key',
    ],
    [type({ X: 'string.email' }), 'an email address'],
    [v.object({ X: v.pipe(v.string(), v.url()) }), undefined],
  ]

  await Promise.all(
    cases.map(async ([schema, expected]) => {
      const { running } = create([configuration('c', schema)], { environment: { X: 'hunter2' } })
      const suffix = expected === undefined ? '' : `, expected ${expected}`
      await assert.rejects(running.open(), { detail: `configuration 'c': X is invalid${suffix}` })
    }),
  )
})
