/**
 * Patches the clocks and `Math.random` of a `node:vm` context, which has its own copies of them, before simulated code
 * first runs a script there. The patches stay, and are without effect outside a simulation.
 */
import { Script } from 'node:vm'
import { applyPatch, type Patch } from './patch.ts'
import { mathRandomPatches } from './random.ts'
import { READ_GLOBAL } from './realm-clocks.ts'
import { replaceFunction } from './replace.ts'
import { clockPatchesOfRealm } from './time.ts'

const globalReader = new Script(READ_GLOBAL)

const patchedContexts = new WeakSet<object>()

/** Returns the patch of the method in which every way to run a script in another context ends. */
export function vmContextPatches(): readonly Patch[] {
  const readGlobal = globalReader.runInContext.bind(globalReader)
  return replaceFunction(Script.prototype, 'runInContext', ({ real, args }) => {
    const context: object = Object(args[0])
    if (!patchedContexts.has(context)) {
      const realm: typeof globalThis = readGlobal(context)
      patchedContexts.add(context)
      // A global that the sandbox provides is the host's, or the caller's own.
      const { Date, Temporal, Intl, Math } = omitProvided(realm, context)
      const patches = [
        ...clockPatchesOfRealm(realm, { Date, Temporal, Intl }),
        ...mathRandomPatches(Math),
      ]
      for (const patch of patches) applyPatch(patch)
    }
    return real(...args)
  })
}

function omitProvided(realm: typeof globalThis, sandbox: object): Partial<typeof globalThis> {
  const isProvided = (key: string | symbol): boolean => realm !== sandbox && key in sandbox
  return new Proxy(
    {},
    { get: (_, key): unknown => (isProvided(key) ? undefined : Reflect.get(realm, key)) },
  )
}
