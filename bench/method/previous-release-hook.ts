/** Redirects every import of Holdfast's sources to the previous release. See `previous-release.ts`. */
import { registerHooks } from 'node:module'
import { pathToFileURL } from 'node:url'
import { PREVIOUS_PACKAGE_DIR, RUNTIME_PACKAGE_DIR } from './paths.ts'

const CURRENT_SOURCES = `${pathToFileURL(RUNTIME_PACKAGE_DIR).href}/src/`
const PREVIOUS_SOURCES = `${pathToFileURL(PREVIOUS_PACKAGE_DIR).href}/src/`

/** Its files were in other places, so one module stands for all current ones. These files have what benchmarks import. */
const PREVIOUS_EXPORTS = ['index', 'node', 'base/world/index', 'adapters/index', 'host/index']
  .map((name) => `export * from '${PREVIOUS_SOURCES}${name}.ts'`)
  .join(';')

registerHooks({
  resolve(specifier, context, nextResolve) {
    const resolved = nextResolve(specifier, context)
    if (!resolved.url.startsWith(CURRENT_SOURCES)) return resolved
    return { url: `data:text/javascript,${encodeURIComponent(PREVIOUS_EXPORTS)}` }
  },
})
