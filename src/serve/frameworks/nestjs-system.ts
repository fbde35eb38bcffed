/**
 * Mounts a system in a NestJS application, and serves its public routes on the Express or Fastify platform.
 */
import type { AbstractHttpAdapter, ApplicationConfig, HttpAdapterHost } from '@nestjs/core'
import type { Express } from 'express'
import type { FastifyInstance } from 'fastify'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { System } from '../../services/model/system.ts'
import type { ServeOptions } from '../serve-options.ts'
import { disableKeepAlive } from './application-server.ts'
import { expressMiddleware } from './express.ts'
import { fastifyPlugin } from './fastify.ts'
import { assertValidPrefix, type UserOf } from './forward.ts'
import { mount, type MountedSystem } from './mount-system.ts'

/** The options of `HoldfastModule` for services: a system, and any options of `serve`. */
export interface HoldfastSystemOptions extends ServeOptions {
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
   * The public operations, such as `'catalog.list'`, that are safe with their `authorize` rule alone.
   * Guards do not apply to them, so an application with a global guard starts only if this lists them
   * all. Webhooks need no entry.
   *
   * @defaultValue none
   */
  readonly unguarded?: readonly string[] | undefined
}

/** The application's HTTP side. */
export interface Platform {
  readonly host: HttpAdapterHost
  /** NestJS 10.0 has none in an application without a server. */
  readonly config: ApplicationConfig | undefined
}

/** Starts the system, and returns it with the function that stops it. @throws the errors of `serve` */
export async function mountOnPlatform(
  { host, config }: Platform,
  { system, user, prefix, unguarded, ...options }: HoldfastSystemOptions,
): Promise<{ readonly mounted: MountedSystem; readonly drain: () => Promise<void> }> {
  const path = prefix ?? `/${config?.getGlobalPrefix() ?? ''}`.replaceAll(/\/(?=\/|$)/g, '')
  assertValidPrefix(path)
  // An application context has no server, and runs only subscriptions and background work.
  const adapter: AbstractHttpAdapter | undefined = host.httpAdapter ?? undefined
  const guards = config ? [...config.getGlobalGuards(), ...config.getGlobalRequestGuards()] : []
  assertUnguardedOnPurpose(system, unguarded, {
    isGuarded: adapter !== undefined && guards.length > 0,
  })
  const mounted = await mount(system, options)
  const drain = async (): Promise<void> => {
    if (adapter !== undefined) disableKeepAlive(adapter.getHttpServer())
    await mounted.drain()
  }
  if (adapter === undefined) return { mounted, drain }
  try {
    // The user's function was written for the request of this platform.
    await addRoutes(adapter, mounted, path, user as UserOf<unknown> | undefined)
  } catch (error) {
    await mounted.drain()
    throw error
  }
  delayBeforeClose(adapter, drain)
  return { mounted, drain }
}

/**
 * Implements `global-guards-are-never-bypassed` of `nestjs.ts`. A webhook is exempt, because its signature protects it.
 */
function assertUnguardedOnPurpose(
  { services }: System,
  unguarded: readonly string[] | undefined,
  { isGuarded }: { readonly isGuarded: boolean },
): void {
  const routed = services.flatMap(({ name, contract }) =>
    Object.values(contract['~contract'].operations)
      .filter((each) => each.kind !== 'event' && each.http !== undefined && !each.http.webhook)
      .map((each) => `${name}.${each.name}`),
  )
  const unknown = unguarded?.filter((name) => !routed.includes(name)) ?? []
  if (unknown.length > 0) {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `\`unguarded\` has ${unknown.join(', ')}, which is a webhook or has no public route`,
      fix: `It can list: ${routed.join(', ') || 'nothing'}.`,
    })
  }
  const unlisted = routed.filter((name) => unguarded?.includes(name) !== true)
  if (!isGuarded || unlisted.length === 0) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the application's global guards do not protect ${unlisted.join(', ')}`,
    fix:
      "Repeat the guards' checks in the option `user` or in each operation's `authorize` rule, " +
      'and then list the operation in the option `unguarded`.',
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
