/**
 * Makes a process load the runtime from the bundle of `tools/test/bundle.ts`. Load it with `node --import`, after
 * `resolve-sources.ts`, which resolves the chunks although they are not among the sources.
 *
 * Each module keeps the URL of its source. The process therefore has one copy of it, however it is imported.
 */
import { readFileSync } from 'node:fs'
import { registerHooks } from 'node:module'
import { BUNDLE_FOLDER, RUNTIME_SOURCES } from './node-options.ts'

registerHooks({
  load(url, context, nextLoad) {
    if (!url.startsWith(RUNTIME_SOURCES)) return nextLoad(url, context)
    const file = new URL(url.slice(RUNTIME_SOURCES.length), BUNDLE_FOLDER)
    return { source: readFileSync(file, 'utf8'), format: 'module', shortCircuit: true }
  },
})
