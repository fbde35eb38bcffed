/**
 * Orders the lifecycle hooks of a NestJS application, to implement `system-starts-after-its-providers`,
 * `drain-precedes-provider-destruction`, `worker-starts-after-bootstrap` and `client-works-in-lifecycle-hooks` of
 * `nestjs.ts`.
 *
 * NestJS initializes modules by their distance from the root module, the farthest first. Version 10
 * destroys them in the same order, and later versions in the reverse order. A module at each end
 * therefore gives Holdfast the last `onApplicationBootstrap`, the first `onModuleDestroy` and the last
 * `onApplicationShutdown` in every version.
 *
 * The HTTP adapter's `beforeClose` is not enough, because it needs version 12 and a server.
 */
import type { InjectionToken } from '@nestjs/common'
import type { ModuleRef, ModulesContainer } from '@nestjs/core'

type Hook = 'onApplicationBootstrap' | 'onModuleDestroy' | 'onApplicationShutdown'

class EndModule {
  readonly listeners: Partial<Record<Hook, () => Promise<void>>> = {}

  async onApplicationBootstrap(): Promise<void> {
    await this.listeners.onApplicationBootstrap?.()
  }

  async onModuleDestroy(): Promise<void> {
    await this.listeners.onModuleDestroy?.()
  }

  async onApplicationShutdown(): Promise<void> {
    await this.listeners.onApplicationShutdown?.()
  }
}

class HoldfastFirstModule extends EndModule {}
class HoldfastLastModule extends EndModule {}

/** The modules that `beforeAll` and `afterAll` need among the application's imports. */
export const END_MODULES: readonly (typeof EndModule)[] = [HoldfastFirstModule, HoldfastLastModule]

/**
 * Moves those two modules to both ends, and the module that provides `token` behind those that
 * provide `injected`. NestJS 10 can otherwise initialize a global module after a module that uses it.
 *
 * Call it from a provider's factory, when NestJS has computed the distances but not yet sorted by them.
 */
export function orderHooks(
  container: ModulesContainer,
  token: symbol,
  injected: readonly InjectionToken[],
): void {
  const all = [...container.values()]
  const behindProviders = all
    .filter((each) => injected.some((provider) => each.hasProvider(provider)))
    // Half a step keeps it ahead of the modules that are nearer to the root.
    .map(({ distance }) => distance - 0.5)
  for (const each of all) {
    if (each.hasProvider(token)) each.distance = Math.min(each.distance, ...behindProviders)
    if (each.metatype === HoldfastFirstModule) {
      each.distance = Number.POSITIVE_INFINITY
      // NestJS 12.9 sorts by this first, and gives each global module a finite one.
      each.hooksPriority = Number.POSITIVE_INFINITY
    }
    if (each.metatype === HoldfastLastModule) each.distance = Number.NEGATIVE_INFINITY
  }
}

/** Awaits `listener` before a hook of any provider runs. It is called again after the last one. */
export function beforeAll(modules: ModuleRef, hook: Hook, listener: () => Promise<void>): void {
  for (const each of END_MODULES) modules.get(each, { strict: false }).listeners[hook] = listener
}

/** Awaits `listener` after a hook of every provider has run. */
export function afterAll(modules: ModuleRef, hook: Hook, listener: () => Promise<void>): void {
  let calls = 0
  beforeAll(modules, hook, async () => {
    calls += 1
    if (calls === END_MODULES.length) await listener()
  })
}
