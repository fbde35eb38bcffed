/**
 * Orders the lifecycle hooks of a NestJS application, to implement N1 and N2 of `nestjs.ts`.
 *
 * NestJS initializes modules by their distance from the root module, the farthest first. Version 10
 * destroys them in the same order, and later versions in the reverse order. A module at each end
 * therefore gives Holdfast the first `onModuleDestroy` in every version.
 *
 * The HTTP adapter's `beforeClose` is not enough, because it needs version 12 and a server.
 */
import type { InjectionToken } from '@nestjs/common'
import type { ModuleRef, ModulesContainer } from '@nestjs/core'

class ShutdownModule {
  readonly listeners: (() => Promise<void>)[] = []

  async onModuleDestroy(): Promise<void> {
    await Promise.all(this.listeners.map(async (listener) => listener()))
  }
}

class HoldfastFirstModule extends ShutdownModule {}
class HoldfastLastModule extends ShutdownModule {}

/** The modules that `beforeDestroy` needs among the application's imports. */
export const SHUTDOWN_MODULES: readonly (typeof ShutdownModule)[] = [
  HoldfastFirstModule,
  HoldfastLastModule,
]

/**
 * Moves the shutdown modules to both ends, and the module that provides `token` behind those that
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
    if (each.metatype === HoldfastFirstModule) each.distance = Number.POSITIVE_INFINITY
    if (each.metatype === HoldfastLastModule) each.distance = Number.NEGATIVE_INFINITY
  }
}

/** Awaits `listener` before any provider is destroyed. It is called again after the last one. */
export function beforeDestroy(modules: ModuleRef, listener: () => Promise<void>): void {
  for (const each of SHUTDOWN_MODULES) modules.get(each, { strict: false }).listeners.push(listener)
}
