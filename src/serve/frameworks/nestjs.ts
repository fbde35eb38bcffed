/**
 * `holdfast/nestjs` runs a worker or a system inside a NestJS application (docs/library/nestjs.md).
 *
 * Invariants:
 *   system-starts-after-its-providers: A system starts after the providers that it injects have been initialized.
 *   drain-precedes-provider-destruction: The worker or the system has drained before any provider's `onModuleDestroy`
 *     runs.
 *   request-scoped-providers-are-refused: An application that gives Holdfast a request-scoped provider does not start.
 *   global-guards-are-never-bypassed: An application with a global guard serves no route unless `unguarded` lists it.
 *   worker-starts-after-bootstrap: A worker starts after every provider's `onApplicationBootstrap`.
 *   client-works-in-lifecycle-hooks: Without a system, the client works in every lifecycle hook of every provider.
 */
/* oxlint-disable no-extraneous-class -- NestJS identifies a module by its class. */
import type { DynamicModule, InjectionToken, ModuleMetadata, Type } from '@nestjs/common'
import { ApplicationConfig, HttpAdapterHost, ModuleRef, ModulesContainer } from '@nestjs/core'
import { assert } from '../../core/base/errors/assert.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { assertKnownOptions, invalidDeclaration } from '../../core/model/options.ts'
import { connect, CONNECT_OPTIONS, type ConnectedHoldfast } from '../../core/client/connect.ts'
import type { Holdfast } from '../../core/client/client.ts'
import { type RunningWorker, startWorker, WORKER_OPTIONS } from '../../core/worker/start-worker.ts'
import type { MountedSystem } from './mount-system.ts'
import { afterAll, beforeAll, END_MODULES, orderHooks } from './nestjs-hook-order.ts'
import { type HoldfastSystemOptions, mountOnPlatform, type Platform } from './nestjs-system.ts'
import {
  assertNotRequestScoped,
  collectWork,
  findWork,
  type HoldfastWorkerOptions,
  KNOWN_WORK,
  mergeLists,
} from './nestjs-work.ts'

export { provideWork } from './nestjs-work.ts'

/** The options of `startWorker`, or a `system` with the options of `serve`. */
export type HoldfastModuleOptions = HoldfastWorkerOptions | HoldfastSystemOptions

/** Options for `HoldfastModule.forRootAsync`. */
export interface HoldfastModuleAsyncOptions {
  /** The modules that export the injected providers. @defaultValue none */
  readonly imports?: ModuleMetadata['imports']
  /** The providers that `useFactory` receives. None may be request-scoped. @defaultValue none */
  readonly inject?: readonly InjectionToken[]
  readonly useFactory: (
    ...providers: never[]
  ) => HoldfastModuleOptions | Promise<HoldfastModuleOptions>
}

/**
 * The client that every module can inject. It works from `onModuleInit` to `onApplicationShutdown`, and the module closes
 * it. With a `system`, it works from `onApplicationBootstrap` until the system drains. Earlier, its members throw
 * HF_USAGE (effect none).
 */
export abstract class HoldfastService implements Holdfast {
  abstract readonly jobs: Holdfast['jobs']
  abstract readonly workflows: Holdfast['workflows']
  abstract readonly emit: Holdfast['emit']
  abstract readonly eraseTenant: Holdfast['eraseTenant']
  abstract readonly in: Holdfast['in']
  abstract readonly respondOnce: Holdfast['respondOnce']
  /** This process's worker, for `settle` and `inspect`. It is `undefined` if there is none, or until it has started. */
  abstract readonly worker: RunningWorker | undefined
  /** The running system, for health checks. It is `undefined` if there is none, or until it has started. */
  abstract readonly mounted: MountedSystem | undefined
}

/** What has started in one application. It injects nothing, so that the providers of the options can inject the client. */
class HoldfastState {
  options: HoldfastModuleOptions | undefined
  connected: ConnectedHoldfast | undefined
  worker: RunningWorker | undefined
  mounted: MountedSystem | undefined

  configure(options: HoldfastModuleOptions, work: readonly Type[]): void {
    if (this.options !== undefined)
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail: 'the application imports HoldfastModule twice',
        fix: 'Call `forRoot` or `forRootAsync` in the root module only. Other modules use `provideWork`.',
      })
    this.options = options
    if (options.system === undefined) this.connected = connectWith(options, work)
  }

  client(): Holdfast {
    const client = this.connected ?? this.mounted
    if (client !== undefined) return client
    throw new HoldfastError('HF_USAGE', {
      detail: 'HoldfastService was used before HoldfastModule was ready',
      fix: 'Use it from `onModuleInit` on, and not in a constructor. With a `system`, use it from `onApplicationBootstrap` on.',
    })
  }
}

function connectWith(options: HoldfastWorkerOptions, work: readonly Type[]): ConnectedHoldfast {
  const where = 'HoldfastModule'
  assertKnownOptions(where, options, [...WORKER_OPTIONS, 'system', 'worker', 'concurrencyByJob'])
  const {
    worker = true,
    pool,
    environment,
    databaseCredentials,
    encryptionKeys,
    onTelemetry,
  } = options
  // The text 'false' of an environment variable would otherwise start a worker.
  if (typeof worker !== 'boolean')
    throw invalidDeclaration(
      where,
      `worker must be true or false, but its type is ${typeof worker}`,
    )
  // With the subscriptions, `emit` stores their events even if no worker has ever started.
  const lists = [...mergeLists([options], work)].filter(([name]) => CONNECT_OPTIONS.includes(name))
  return connect({
    ...Object.fromEntries(lists),
    pool,
    environment,
    onTelemetry,
    databaseCredentials,
    encryptionKeys,
  })
}

function createService(state: HoldfastState): HoldfastService {
  return {
    get jobs() {
      return state.client().jobs
    },
    get workflows() {
      return state.client().workflows
    },
    get emit() {
      return state.client().emit
    },
    eraseTenant: (tenant) => state.client().eraseTenant(tenant),
    in: (transaction, options) => state.client().in(transaction, options),
    get respondOnce() {
      return state.client().respondOnce
    },
    get worker() {
      return state.worker
    },
    get mounted() {
      return state.mounted
    },
  }
}

/**
 * Only this module is global. NestJS initializes global modules first, which would break
 * `system-starts-after-its-providers` for `HoldfastModule`.
 */
const CLIENT_MODULE: DynamicModule = {
  module: class HoldfastClientModule {},
  global: true,
  providers: [
    HoldfastState,
    { provide: HoldfastService, inject: [HoldfastState], useFactory: createService },
    { provide: KNOWN_WORK, inject: [ModulesContainer], useFactory: findWork },
  ],
  exports: [HoldfastState, HoldfastService, KNOWN_WORK],
}

/** NestJS 10 merges dynamic modules whose metadata has the same text, which would hide a second import. */
let registrations = 0

/**
 * Runs a worker with the work of every module's `provideWork`, and provides `HoldfastService` to all modules. The worker
 * starts after the application has bootstrapped, and drains before any provider is destroyed.
 *
 * With a `system`, it runs those services instead, and serves their public routes on the Express or Fastify platform.
 * Guards, pipes and interceptors do not apply to these routes.
 *
 * Starting the application throws the errors of `startWorker` or `serve`, and HF_CONFIG_INVALID (effect none) for a
 * request-scoped provider, a second import, an unknown platform or an incorrect `unguarded`.
 *
 * @example
 * HoldfastModule.forRoot({ worker: process.env['ROLE'] !== 'web' })
 */
export class HoldfastModule {
  /** Creates the module. Import it once, in the root module. */
  static forRoot(options: HoldfastModuleOptions = {}): DynamicModule {
    return HoldfastModule.forRootAsync({ useFactory: () => options })
  }

  /** Like `forRoot`, with options that are built from providers. */
  static forRootAsync(options: HoldfastModuleAsyncOptions): DynamicModule {
    assertKnownOptions('HoldfastModule.forRootAsync', options, ['imports', 'inject', 'useFactory'])
    const { imports = [], inject = [] } = options
    registrations += 1
    const token = Symbol(`HoldfastModuleOptions${registrations}`)
    return {
      module: HoldfastModule,
      imports: [...imports, CLIENT_MODULE, ...END_MODULES],
      providers: [
        {
          provide: token,
          inject: [HoldfastState, ModulesContainer, ...inject],
          // NestJS passes the providers in `inject`, whose types it does not know.
          async useFactory(
            state: HoldfastState,
            container: ModulesContainer,
            ...providers: unknown[]
          ) {
            state.configure(
              await options.useFactory(...(providers as never[])),
              findWork(container),
            )
            return true
          },
        },
        {
          // It must not inject the options: NestJS calls no hooks of a provider that depends on a
          // request-scoped one, so nothing would start, and without an error (request-scoped-providers-are-refused).
          provide: Lifecycle,
          inject: [HoldfastState, ModuleRef, ModulesContainer, HttpAdapterHost, ApplicationConfig],
          useFactory: (
            state: HoldfastState,
            modules: ModuleRef,
            container: ModulesContainer,
            host: HttpAdapterHost,
            config: ApplicationConfig,
          ) => {
            orderHooks(container, token, inject)
            const work = findWork(container)
            return new Lifecycle({ state, modules, host, config, inject, work })
          },
        },
      ],
    }
  }
}

interface Application extends Platform {
  readonly state: HoldfastState
  readonly modules: ModuleRef
  readonly inject: readonly InjectionToken[]
  /** The tokens of the `provideWork` providers. */
  readonly work: readonly Type[]
}

class Lifecycle {
  readonly #application: Application

  constructor(application: Application) {
    this.#application = application
  }

  async onModuleInit(): Promise<void> {
    const { state, modules, inject } = this.#application
    assertNotRequestScoped(modules, inject)
    const { options } = state
    assert(options !== undefined, 'NestJS has called the factory of the options')
    if (options.system === undefined) this.#scheduleWorker(options)
    else await this.#mount(options)
  }

  #scheduleWorker(root: HoldfastWorkerOptions): void {
    const { state, modules, work } = this.#application
    afterAll(modules, 'onApplicationShutdown', async () => state.connected?.close())
    const options = collectWork(modules, work, root)
    if (options === undefined) return
    let starting: Promise<RunningWorker> | undefined
    let isClosing = false
    afterAll(modules, 'onApplicationBootstrap', async () => {
      if (!isClosing) state.worker = await (starting = startWorker(options))
    })
    // NestJS 10 does not wait for the startup before it closes the application.
    beforeAll(modules, 'onModuleDestroy', async () => {
      isClosing = true
      const worker = await starting?.catch(() => undefined)
      await worker?.drain()
    })
  }

  async #mount(options: HoldfastSystemOptions): Promise<void> {
    const { state, modules, work } = this.#application
    if (work.length > 0)
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail: 'a module uses `provideWork`, but HoldfastModule has a `system`',
        fix: "List that work in one of the system's services.",
      })
    const { mounted, drain } = await mountOnPlatform(this.#application, options)
    state.mounted = mounted
    beforeAll(modules, 'onModuleDestroy', drain)
  }
}
