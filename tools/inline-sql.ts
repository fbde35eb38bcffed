/**
 * Puts the text of the runtime's `.sql` files into its bundles, which therefore read no files and survive an
 * application's own bundler.
 */
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Plugin as EsbuildPlugin } from 'esbuild'
import type { Plugin } from 'rolldown'

const READ = /\breadSql\(new URL\('([^']+)', import\.meta\.url\)\)/g

/** Replaces each call of `readSql` in a module by a string. */
function replaceCalls(code: string, path: string): string {
  return code.replaceAll(READ, (_call, file: string) =>
    JSON.stringify(readFileSync(join(dirname(path), file), 'utf8')),
  )
}

/** The plugin for Rolldown. */
export const inlineSql: Plugin = {
  name: 'inline-sql',
  transform: { filter: { code: 'readSql(' }, handler: replaceCalls },
}

/** The plugin for tests that bundle the sources with esbuild. */
export const inlineSqlInEsbuild: EsbuildPlugin = {
  name: 'inline-sql',
  setup: (build) =>
    build.onLoad({ filter: /[/\\]src[/\\].*\.ts$/ }, ({ path }) => ({
      contents: replaceCalls(readFileSync(path, 'utf8'), path),
      loader: 'ts',
    })),
}
