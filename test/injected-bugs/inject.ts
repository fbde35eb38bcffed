/**
 * Patches the source of modules while Node or the simulator loads them.
 *
 * Invariants:
 *   patches-match-exactly-once: A patch whose original text does not occur exactly once is an error, so that a bug is
 *     never silently left out.
 *   patched-files-must-be-loaded: A search that finds nothing is an error if a patched file was never loaded.
 */
import fs from 'node:fs'
import { registerHooks, syncBuiltinESMExports } from 'node:module'
import { fileURLToPath } from 'node:url'
import { LOAD_BUNDLE_FLAG } from '../support/node-options.ts'
import type { Bug, Patch } from './bug.ts'

const ROOT = new URL('../../', import.meta.url)

const { readFileSync } = fs

/**
 * Applies the bug's patches to modules that this process loads from now on. Returns a function that
 * throws if one of the patched files has not been loaded (patched-files-must-be-loaded).
 */
export function injectBug({ patches }: Pick<Bug, 'patches'>): () => void {
  if (process.execArgv.includes(LOAD_BUNDLE_FLAG))
    throw new Error('A bundle cannot be patched. Start this process with SOURCE_NODE_FLAGS.')
  const byPath = Map.groupBy(patches, ({ file }) => fileURLToPath(new URL(file, ROOT)))
  const unloaded = new Set(byPath.keys())
  const readPatched = (path: string): string | undefined => {
    unloaded.delete(path)
    return byPath.get(path)?.reduce(applyPatch, readFileSync(path, 'utf8'))
  }
  registerHooks({
    load: (url, context, next) => {
      const loaded = next(url, context)
      const source = url.startsWith('file:') ? readPatched(fileURLToPath(url)) : undefined
      return source === undefined ? loaded : { ...loaded, source }
    },
  })
  // Programs are loaded by the simulator, which reads their files itself. The runtime reads its SQL by URL.
  fs.readFileSync = new Proxy(readFileSync, {
    apply(real, self, args: readonly unknown[]): unknown {
      const path = args[0] instanceof URL ? fileURLToPath(args[0]) : args[0]
      const patched = typeof path === 'string' && args[1] === 'utf8' ? readPatched(path) : undefined
      return patched ?? Reflect.apply(real, self, args)
    },
  })
  syncBuiltinESMExports()
  return () => {
    if (unloaded.size > 0) throw new Error(`the bug was not injected into ${[...unloaded].join()}`)
  }
}

/** Returns the patched text. @throws if the original text does not occur exactly once (patches-match-exactly-once). */
export function applyPatch(text: string, { file, original, replacement }: Patch): string {
  const [before, after, ...more] = text.split(original)
  if (before !== undefined && after !== undefined && more.length === 0)
    return before + replacement + after
  throw new Error(`${file} must contain this text exactly once: ${original}`)
}

/** Reads the unpatched file from disk. */
export function readSource({ file }: Patch): string {
  return readFileSync(new URL(file, ROOT), 'utf8')
}
