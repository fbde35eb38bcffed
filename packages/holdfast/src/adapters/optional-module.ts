/**
 * Imports a module that depends on an optional package.
 */

/**
 * Imports a package or a URL. A bundler cannot see the specifier, so it does not fail on an optional
 * package that is not installed.
 */
export async function importOptional<Module>(specifier: string): Promise<Module> {
  return import(/* webpackIgnore: true */ /* @vite-ignore */ specifier)
}
