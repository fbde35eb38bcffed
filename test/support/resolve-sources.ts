/**
 * Resolves the relative imports in Holdfast's own sources without reading the disk. Load it with `node --import`.
 *
 * For each of several thousand import statements, Node.js would check the path and parse the `exports` of the package
 * again, which takes a third of a process's start. All other imports are resolved as usual.
 */
import { registerHooks } from 'node:module'

const SOURCES = ['../../src/', '../../packages/dev/src/'].map(
  (path) => new URL(path, import.meta.url).href,
)

registerHooks({
  resolve(specifier, context, nextResolve) {
    const { parentURL = '', conditions } = context
    const isOwnImport =
      /^\.\.?\/.*\.ts$/.test(specifier) &&
      SOURCES.some((folder) => parentURL.startsWith(folder)) &&
      conditions.includes('import')
    if (!isOwnImport) return nextResolve(specifier, context)
    return {
      url: new URL(specifier, parentURL).href,
      format: 'module-typescript',
      shortCircuit: true,
    }
  },
})
