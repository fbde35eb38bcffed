/**
 * Reaches the real globals of the process from inside a sandbox.
 */
import { runInThisContext } from 'node:vm'
import { importOptional } from './optional-module.ts'

/**
 * Returns the global object of the main realm. It is `globalThis`, except under a test runner such as Jest, which runs each
 * test file and the packages that it loads in a new realm, with its own `Date`, `Error`, `process` and module loader.
 */
export function mainRealm(): typeof globalThis {
  return runInThisContext('globalThis')
}

/** Imports an optional package that calls `import()` itself, as PGlite does. That call fails in Jest's realm. */
export async function importInMainRealm<Module>(name: string): Promise<Module> {
  const realm = mainRealm()
  if (realm === globalThis) return importOptional(name)
  return realm.process.getBuiltinModule('node:module').createRequire(import.meta.filename)(name)
}
