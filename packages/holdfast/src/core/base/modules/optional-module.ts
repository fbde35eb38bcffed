/**
 * Loads optional packages, and the modules that depend on them, in a way that bundlers do not follow. A bundler therefore
 * does not fail on a package that is not installed.
 */
import nodeModule from 'node:module'
import { dirname, extname, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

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

/** Imports the module at `adapterFile(name)`. */
export async function importAdapter<Module>(name: string): Promise<Module> {
  return importOptional(pathToFileURL(adapterFile(name)).href)
}

/**
 * Returns the path of an adapter's module, such as `redis/redis`. The file does not exist if the application has bundled
 * Holdfast.
 *
 * The published package has this code in `dist/chunks`, which is as deep as `src/adapters`. Each such module must be an
 * entry point in `tools/build.ts`.
 */
export function adapterFile(name: string): string {
  const filename = import.meta.filename
  return join(dirname(filename), '../../db', name + extname(filename))
}

/** Bundlers recognize a direct call of `createRequire`, and try to bundle what its result loads. */
function createHiddenRequire(): NodeJS.Require {
  return Reflect.get(nodeModule, 'createRequire')(import.meta.filename)
}
