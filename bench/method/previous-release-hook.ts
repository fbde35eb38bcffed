/** Redirects every import of Holdfast's sources to the same file of the previous release (`previous-release.ts`). */
import { registerHooks } from 'node:module'
import { pathToFileURL } from 'node:url'
import { PREVIOUS_PACKAGES_DIR, ROOT } from './paths.ts'

const [CURRENT, PREVIOUS] = [pathToFileURL(ROOT).href, pathToFileURL(PREVIOUS_PACKAGES_DIR).href]

const SOURCES = [
  { current: `${CURRENT}/src/`, previous: `${PREVIOUS}/holdfast/src/` },
  { current: `${CURRENT}/packages/dev/src/`, previous: `${PREVIOUS}/dev/src/` },
]

registerHooks({
  resolve(specifier, context, nextResolve) {
    const resolved = nextResolve(specifier, context)
    const sources = SOURCES.find(({ current }) => resolved.url.startsWith(current))
    if (sources === undefined) return resolved
    return { ...resolved, url: sources.previous + resolved.url.slice(sources.current.length) }
  },
})
