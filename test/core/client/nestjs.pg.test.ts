/** `HoldfastModule` without a system. Node.js cannot run decorators, so the modules are plain objects. */
/* oxlint-disable no-extraneous-class -- NestJS identifies a module by its class. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type DynamicModule, type Provider, Scope } from '@nestjs/common'
import { LazyModuleLoader, ModuleRef, NestFactory } from '@nestjs/core'
import { dependency, event, job, subscribe, workflow } from 'holdfast'
import { contract } from 'holdfast/services'
import {
  HoldfastModule,
  type HoldfastModuleOptions,
  HoldfastService,
  provideWork,
} from 'holdfast/nestjs'
import { Pool } from 'pg'
import { z } from 'zod'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'

class Mailer {
  readonly sent: string[] = []

  async send(to: string): Promise<void> {
    this.sent.push(to)
  }
}

const mailer = dependency<Mailer>('mailer')
const welcome = job({
  name: 'welcome',
  input: z.string(),
  run: ({ input, use }) => use(mailer).send(input),
})
const binding = { provide: mailer, useExisting: Mailer }
const mailWork = provideWork({ jobs: [welcome], dependencies: [binding] })

// @ts-expect-error -- The provider does not have the dependency's type.
provideWork({ dependencies: [{ provide: mailer, useExisting: Date }] })

const environment = { DATABASE_URL: await freshPostgresUrl(), HOLDFAST_LOG_OUTPUT: 'none' }

const feature = (...providers: Provider[]): DynamicModule => ({
  module: class FeatureModule {},
  providers,
})

const root = (options: Exclude<HoldfastModuleOptions, { system: object }> = {}) =>
  HoldfastModule.forRoot({ environment, ...options })

async function start(imports: DynamicModule[], providers: Provider[] = []) {
  const app = await NestFactory.createApplicationContext(
    { module: class AppModule {}, imports, providers },
    { logger: false, abortOnError: false },
  )
  return { app, holdfast: app.get(HoldfastService), [Symbol.asyncDispose]: () => app.close() }
}

test("a web process enqueues, and a worker runs each module's work with the provider of the module that binds it", async () => {
  const trial = workflow({
    name: 'trial',
    input: z.string(),
    id: (id) => id,
    run: async (w, to) => w.step('send', ({ use }) => use(mailer).send(to)),
  })
  const own = new Mailer()
  const features = [
    feature(Mailer),
    feature({ provide: Mailer, useValue: own }, mailWork),
    feature(Mailer, provideWork({ workflows: [trial] })),
  ]
  await using web = await start([root({ worker: false }), ...features])
  await web.holdfast.jobs.enqueue(welcome, 'ada')
  await web.holdfast.workflows.start(trial, 'bob')
  assert.equal(web.holdfast.worker, undefined)

  await using background = await start([root(), ...features])
  await eventually(() => own.sent.length === 2, 'both have run')

  assert.notEqual(background.holdfast.worker, undefined)
  assert.deepEqual(own.sent.toSorted(), ['ada', 'bob'])
})

test('drain-precedes-provider-destruction, worker-starts-after-bootstrap, client-works-in-lifecycle-hooks: the worker runs between the hooks of all providers, and the client works in each hook', async () => {
  const note = job({ name: 'note', input: z.string() })
  const seen: string[] = []
  const recorder = (provide: string): Provider => ({
    provide,
    inject: [HoldfastService],
    useFactory(holdfast: HoldfastService) {
      const record = (hook: string) => async () => {
        await holdfast.jobs.enqueue(note, hook)
        seen.push(`${hook} ${(await holdfast.worker?.inspect())?.phase ?? 'absent'}`)
      }
      return {
        onModuleInit: record('init'),
        onApplicationBootstrap: record('bootstrap'),
        onModuleDestroy: record('destroy'),
        onApplicationShutdown: record('shutdown'),
      }
    },
  })
  // The options come from a provider that itself injects the client.
  const global = { ...feature(recorder('global')), global: true, exports: ['global'] }
  const module = HoldfastModule.forRootAsync({
    inject: ['global'],
    useFactory: () => ({ environment }),
  })

  const { app, holdfast } = await start(
    [module, global, feature(Mailer, mailWork, recorder('feature'))],
    [recorder('root')],
  )
  await app.close()

  const expected = ['init absent', 'bootstrap absent', 'destroy stopped', 'shutdown stopped']
  assert.deepEqual(
    seen,
    expected.flatMap((each) => [each, each, each]),
  )
  await assert.rejects(holdfast.jobs.enqueue(note, 'late'), { code: 'HF_DRAINING' })
})

test('`concurrencyByJob` replaces the declared limit, and the job can still enqueue itself', async () => {
  const released = Promise.withResolvers<void>()
  let started = 0
  const hold = job({
    name: 'hold',
    input: z.boolean(),
    concurrency: 1,
    async run({ input: isRepeated, complete }): Promise<unknown> {
      started += 1
      await released.promise
      return complete(async ({ jobs }) => {
        if (isRepeated) await jobs.enqueue(hold, false)
      })
    },
  })
  await using running = await start([
    root({ concurrencyByJob: { hold: 3 } }),
    feature(provideWork({ jobs: [hold] })),
  ])

  for (const isRepeated of [true, false, false])
    await running.holdfast.jobs.enqueue(hold, isRepeated)
  await eventually(() => started === 3, 'three jobs run at once').finally(released.resolve)

  await eventually(() => started === 4, 'the fourth job has started')
})

test("a module's subscription receives an event that was emitted before any worker had started", async () => {
  const users = contract('users', { joined: event({ payload: z.string() }) })
  const greet = subscribe(users.joined, async ({ event: to, use }) => use(mailer).send(to), {
    subscriber: 'mail',
  })
  const mail = feature(Mailer, provideWork({ subscriptions: [greet], dependencies: [binding] }))
  await using web = await start([root({ worker: false }), mail])
  await web.holdfast.emit(users.joined, 'ada')

  await using background = await start([root(), mail])

  await eventually(() => background.app.get(Mailer).sent.includes('ada'), 'the event has arrived')
})

test("a provider can be a job's `db`", async (t) => {
  const pool = new Pool({ connectionString: environment.DATABASE_URL, application_name: 'own' })
  t.after(() => pool.end())
  await pool.query('create table writer (name text)')
  const db = dependency<Pool>('db')
  const write = job({
    name: 'write',
    input: z.string(),
    db,
    run: ({ complete }) =>
      complete(async ({ tx }) => {
        await tx.query(`insert into writer values (current_setting('application_name'))`)
      }),
  })
  const work = provideWork({ jobs: [write], dependencies: [{ provide: db, useExisting: 'pool' }] })
  await using running = await start([root(), feature({ provide: 'pool', useValue: pool }, work)])

  await running.holdfast.jobs.enqueue(write, '')

  const written = `select from writer where name = 'own'`
  await eventually(async () => (await pool.query(written)).rowCount === 1, 'the job has written')
})

test('an application without work has a client and no worker', async () => {
  await using running = await start([root()])

  assert.equal(running.holdfast.worker, undefined)
})

test('each job can create a request-scoped provider through a function', async () => {
  const create = dependency<() => Promise<Mailer>>('createMailer')
  const created = new Set<Mailer>()
  const send = job({ name: 'send', run: async ({ use }) => created.add(await use(create)()) })
  await using running = await start([
    root(),
    feature(
      { provide: Mailer, useClass: Mailer, scope: Scope.REQUEST },
      {
        provide: 'create',
        inject: [ModuleRef],
        useFactory: (modules: ModuleRef) => () => modules.resolve(Mailer),
      },
      provideWork({ jobs: [send], dependencies: [{ provide: create, useExisting: 'create' }] }),
    ),
  ])

  await running.holdfast.jobs.enqueueMany(send, [{ input: 1 }, { input: 2 }])
  await running.holdfast.worker?.settle()

  assert.equal(created.size, 2)
})

test('a lazily loaded module with work is refused', async () => {
  await using running = await start([root()])
  const loader = running.app.get(LazyModuleLoader)

  await assert.rejects(
    loader.load(() => feature(Mailer, mailWork)),
    /loaded lazily/,
  )
})

test('an application whose work could not run as written does not start', async () => {
  const scoped = { provide: Mailer, useClass: Mailer, scope: Scope.REQUEST }
  const unbound = provideWork({ jobs: [welcome], dependencies: [mailer] })
  const mail = feature(Mailer, mailWork)
  const cases: [DynamicModule[], RegExp][] = [
    [[root(), feature(scoped, mailWork)], /Mailer, which is request-scoped/],
    [[root(), feature(unbound)], /'mailer' has no function that creates it/],
    [[root(), mail, feature(Mailer, provideWork({ dependencies: [binding] }))], /two modules/],
    [[root({ concurrencyByJob: { welcom: 2 } }), mail], /welcom\b/],
    [[root({ concurrencyByJob: { welcome: Number.NaN } }), mail], /must be an integer/],
    // @ts-expect-error -- An environment variable is a string.
    [[root({ worker: 'false' }), mail], /worker must be true or false/],
    [[mail], /does not import HoldfastModule/],
    [[root(), root(), mail], /imports HoldfastModule twice/],
  ]

  for (const [imports, message] of cases)
    await assert.rejects(async () => (await start(imports)).app.close(), message)
  // @ts-expect-error -- An import cycle hides this from the compiler.
  assert.throws(() => provideWork({ jobs: [undefined] }), /import cycle/)
})
