/**
 * Loads optional packages, and the modules that depend on them, in a way that bundlers do not follow. A bundler therefore
 * does not fail on a package that is not installed.
 */
import nodeModule from 'node:module'
import { extname, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { MODULE_ROOT } from './module-root.ts'

/** Imports a package or a file URL. */
export async function importOptional<Module>(specifier: string): Promise<Module> {
  try {
    // The build turns an `import()` into a `require`, unless it has a second argument.
    return await import(/* webpackIgnore: true */ /* @vite-ignore */ specifier, { with: {} })
  } catch (error) {
    // Jest has no `import()` unless it runs with an experimental flag.
    if (!String(Object(error).code).startsWith('ERR_VM_DYNAMIC_IMPORT_CALLBACK_MISSING'))
      throw error
    return createHiddenRequire()(
      specifier.startsWith('file:') ? fileURLToPath(specifier) : specifier,
    )
  }
}

/** Returns the path of the file that `require` would load. @throws Error if the package is not installed. */
export function resolveOptional(specifier: string): string {
  return createHiddenRequire().resolve(specifier)
}

/** Imports the module at `moduleFile(name)`. */
export async function importModule<Module>(name: string): Promise<Module> {
  return importOptional(pathToFileURL(moduleFile(name)).href)
}

/**
 * Returns the path of one of Holdfast's modules, such as `extensions/redis/redis`. Each such module must be an entry
 * point in `tools/build.ts`. The file does not exist if the application has bundled Holdfast.
 */
export function moduleFile(name: string): string {
  return join(MODULE_ROOT, name + extname(import.meta.filename))
}

/** Bundlers recognize a direct call of `createRequire`, and try to bundle what its result loads. */
function createHiddenRequire(): NodeJS.Require {
  return Reflect.get(nodeModule, 'createRequire')(import.meta.filename)
}
