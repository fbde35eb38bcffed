/**
 * `holdfast/nestjs` runs a system inside a NestJS application (docs/build/nestjs.md).
 *
 * Invariants:
 *   N1. The system starts after the providers that it injects have been initialized.
 *   N2. The system has drained before any provider's `onModuleDestroy` runs.
 *   N3. An application that injects a request-scoped provider does not start.
 *   N4. An application with a global guard serves no route to anyone unless `unguarded` lists it.
 */
/* oxlint-disable no-extraneous-class -- NestJS identifies a module by its class. */
import {
  type DynamicModule,
  type InjectionToken,
  type ModuleMetadata,
  Scope,
  type Type,
} from '@nestjs/common'
import {
  type AbstractHttpAdapter,
  ApplicationConfig,
  HttpAdapterHost,
  ModuleRef,
  ModulesContainer,
} from '@nestjs/core'
import type { Express } from 'express'
import type { FastifyInstance } from 'fastify'
import { HoldfastError } from '../../base/errors/index.ts'
import { assertKnownOptions, type System } from '../../model/index.ts'
import type { ServeOptions } from '../serve.ts'
import { disableKeepAlive } from './application-server.ts'
import { expressMiddleware } from './express.ts'
import { fastifyPlugin } from './fastify.ts'
import { assertValidPrefix, type UserOf } from './forward.ts'
import { mount, type MountedSystem } from './mount-system.ts'
import { beforeDestroy, orderHooks, SHUTDOWN_MODULES } from './nestjs-hook-order.ts'

/** What the factory of `HoldfastModule` returns: a system, and any options of `serve`. */
export interface HoldfastModuleOptions extends ServeOptions {
  readonly system: System
  /** The path below which the routes are served. @defaultValue the application's global prefix */
  readonly prefix?: string | undefined
  /**
   * Returns the application's user, for `applicationUser`. It receives the request of Express or
   * Fastify, so declare the parameter's type.
   *
   * @defaultValue no user
   */
  readonly user?: UserOf<never> | undefined
  /**
   * The operations, such as `'catalog.list'`, whose rule is `'anyone'` on purpose. Guards do not
   * apply to them, so an application with a global guard starts only if this lists them all. Webhooks
   * need no entry.
   *
   * @defaultValue none
   */
  readonly unguarded?: readonly string[] | undefined
}

/** Options for `HoldfastModule.registerAsync`. */
export interface HoldfastModuleAsyncOptions {
  /** The modules that export the injected providers. @defaultValue none */
  readonly imports?: ModuleMetadata['imports']
  /** The providers that `useFactory` receives. None may be request-scoped. @defaultValue none */
  readonly inject?: readonly InjectionToken[]
  readonly useFactory: (
    ...providers: never[]
  ) => HoldfastModuleOptions | Promise<HoldfastModuleOptions>
}

/** The provider that `HoldfastModule` exports, for health checks and metrics. */
export abstract class HoldfastService {
  /** The running system, or `undefined` until the module has been initialized. */
  abstract readonly mounted: MountedSystem | undefined
}

/**
 * Starts a system with the application, serves its public routes on the Express or Fastify
 * platform, and drains it when the application closes. Guards, pipes and interceptors do not apply
 * to these routes.
 *
 * @example
 * HoldfastModule.registerAsync({
 *   imports: [PricesModule],
 *   inject: [Prices],
 *   useFactory: (prices: Prices) => ({ system: createShop(prices) }),
 * })
 */
export class HoldfastModule {
  /**
   * Creates the module. `app.init()` then throws the errors of `serve`, and HF_CONFIG_INVALID
   * (effect none) for a request-scoped provider, an unknown platform or an incorrect `unguarded`.
   */
  static registerAsync(options: HoldfastModuleAsyncOptions): DynamicModule {
    assertKnownOptions('HoldfastModule.registerAsync', options, ['imports', 'inject', 'useFactory'])
    const { imports = [], inject = [] } = options
    const token = Symbol('HoldfastModuleOptions')
    return {
      module: HoldfastModule,
      imports: [...imports, ...SHUTDOWN_MODULES],
      providers: [
        // NestJS passes the providers in `inject`, whose types it does not know.
        {
          provide: token,
          inject: [...inject],
          useFactory: (...all) => options.useFactory(...(all as never[])),
        },
        {
          // It must not inject the options: NestJS calls no hooks of a provider that depends on a
          // request-scoped one, so the system would silently never start (N3).
          provide: HoldfastService,
          inject: [ModuleRef, HttpAdapterHost, ApplicationConfig, ModulesContainer],
          useFactory: (
            modules: ModuleRef,
            host: HttpAdapterHost,
            config: ApplicationConfig,
            container: ModulesContainer,
          ) => {
            orderHooks(container, token, inject)
            return new Lifecycle({ modules, host, config, token, inject })
          },
        },
      ],
      exports: [HoldfastService],
    }
  }
}

interface Application {
  readonly modules: ModuleRef
  readonly host: HttpAdapterHost
  /** NestJS 10.0 has none in an application without a server. */
  readonly config: ApplicationConfig | undefined
  /** The token of the factory's result. */
  readonly token: symbol
  readonly inject: readonly InjectionToken[]
}

class Lifecycle implements HoldfastService {
  mounted: MountedSystem | undefined
  readonly #application: Application

  constructor(application: Application) {
    this.#application = application
  }

  async onModuleInit(): Promise<void> {
    const { modules, host, config, token, inject } = this.#application
    assertNotRequestScoped(modules, inject)
    const { system, user, prefix, unguarded, ...options } =
      modules.get<HoldfastModuleOptions>(token)
    const path = prefix ?? `/${config?.getGlobalPrefix() ?? ''}`.replaceAll(/\/(?=\/|$)/g, '')
    assertValidPrefix(path)
    // An application context has no server, and runs only subscriptions and background work.
    const adapter: AbstractHttpAdapter | undefined = host.httpAdapter ?? undefined
    const guards = config ? [...config.getGlobalGuards(), ...config.getGlobalRequestGuards()] : []
    assertOpenOnPurpose(system, unguarded, {
      isGuarded: adapter !== undefined && guards.length > 0,
    })
    const mounted = await mount(system, options)
    this.mounted = mounted
    const drain = async (): Promise<void> => {
      if (adapter !== undefined) disableKeepAlive(adapter.getHttpServer())
      await mounted.drain()
    }
    beforeDestroy(modules, drain)
    if (adapter === undefined) return
    try {
      // The user's function was written for the request of this platform.
      await addRoutes(adapter, mounted, path, user as UserOf<unknown> | undefined)
    } catch (error) {
      await mounted.drain()
      throw error
    }
    delayBeforeClose(adapter, drain)
  }
}

function assertNotRequestScoped(modules: ModuleRef, inject: readonly InjectionToken[]): void {
  const names = inject
    // `introspect` finds any token, although its type omits abstract classes.
    .filter((token) => modules.introspect(token as Type).scope === Scope.REQUEST)
    .map((token) => (typeof token === 'function' ? token.name : String(token)))
  if (names.length === 0) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `HoldfastModule injects ${names.join(', ')}, which is request-scoped or depends on a provider that is`,
    fix: 'Inject only singletons, because events, workflows and retries run without a request. Pass the current user with the option `user`.',
  })
}

/** Implements N4. A webhook is exempt, because its signature protects it. */
function assertOpenOnPurpose(
  { services }: System,
  unguarded: readonly string[] | undefined,
  { isGuarded }: { readonly isGuarded: boolean },
): void {
  const open = services.flatMap(({ name, contract, authorize }) =>
    Object.values(contract['~contract'].operations)
      .filter((each) => each.kind !== 'event' && each.http?.webhook === undefined)
      .filter((each) => authorize[each.name] === 'anyone')
      .map((each) => `${name}.${each.name}`),
  )
  const unknown = unguarded?.filter((name) => !open.includes(name)) ?? []
  if (unknown.length > 0) {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `\`unguarded\` has ${unknown.join(', ')}, which is a webhook or has no rule 'anyone'`,
      fix: `It can list: ${open.join(', ') || 'nothing'}.`,
    })
  }
  const unlisted = open.filter((name) => unguarded?.includes(name) !== true)
  if (!isGuarded || unlisted.length === 0) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the application's global guards do not protect ${unlisted.join(', ')}, whose rule is 'anyone'`,
    fix: 'Require a user in `authorize` and pass it with the option `user`. If an operation is meant to be open, list it in the option `unguarded`.',
  })
}

async function addRoutes(
  adapter: AbstractHttpAdapter,
  mounted: MountedSystem,
  prefix: string,
  user: UserOf<unknown> | undefined,
): Promise<void> {
  const platform = adapter.getType()
  if (platform === 'express')
    adapter.getInstance<Express>().use(prefix || '/', expressMiddleware(mounted, { user }))
  else if (platform === 'fastify')
    await adapter
      .getInstance<FastifyInstance>()
      .register(fastifyPlugin(mounted, { user }), { prefix })
  else {
    const detail = `HoldfastModule supports the platforms express and fastify, not '${platform}'`
    throw new HoldfastError('HF_CONFIG_INVALID', { detail })
  }
}

/** With `return503OnClosing`, NestJS 12 rejects requests from `beforeClose` on, which must wait for the shutdown delay. */
function delayBeforeClose(adapter: AbstractHttpAdapter, drain: () => Promise<void>): void {
  const original = adapter.beforeClose?.bind(adapter)
  Object.assign(adapter, { beforeClose: async () => drain().then(original) })
}
