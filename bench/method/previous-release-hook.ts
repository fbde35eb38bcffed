/** Redirects every import of Holdfast's sources to the same file of the previous release (`previous-release.ts`). */
import { registerHooks } from 'node:module'
import { pathToFileURL } from 'node:url'
import { PREVIOUS_PACKAGE_DIR, ROOT } from './paths.ts'

const CURRENT_SOURCES = `${pathToFileURL(ROOT).href}/src/`
const PREVIOUS_SOURCES = `${pathToFileURL(PREVIOUS_PACKAGE_DIR).href}/src/`

registerHooks({
  resolve(specifier, context, nextResolve) {
    const resolved = nextResolve(specifier, context)
    if (!resolved.url.startsWith(CURRENT_SOURCES)) return resolved
    return nextResolve(PREVIOUS_SOURCES + resolved.url.slice(CURRENT_SOURCES.length), context)
  },
})
