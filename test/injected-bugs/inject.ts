/**
 * Patches the source of modules while Node loads them.
 *
 * Invariants:
 *   P1. A patch whose original text does not occur exactly once is an error, so that a bug is never
 *       silently left out.
 */
import { readFileSync } from 'node:fs'
import { registerHooks } from 'node:module'
import { fileURLToPath } from 'node:url'
import type { Bug, Patch } from './bug.ts'

const ROOT = new URL('../../', import.meta.url)

/** Applies the bug's patches to modules that this process loads from now on. */
export function injectBug({ patches }: Pick<Bug, 'patches'>): void {
  const byUrl = Map.groupBy(patches, ({ file }) => new URL(file, ROOT).href)
  registerHooks({
    load: (url, context, next) => {
      // The simulator reloads a program for each process by adding a query string to its URL.
      const own = byUrl.get(url.replace(/\?.*$/, ''))
      const loaded = next(url, context)
      if (own === undefined) return loaded
      return { ...loaded, source: own.reduce(applyPatch, readFileSync(fileURLToPath(url), 'utf8')) }
    },
  })
}

/** Returns the patched text. @throws if the original text does not occur exactly once (P1). */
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
