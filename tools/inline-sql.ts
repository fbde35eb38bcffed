/**
 * Puts the text of the runtime's `.sql` files into its bundles, which therefore read no files and survive an
 * application's own bundler.
 */
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Plugin } from 'rolldown'

const READ = /\breadSql\(new URL\('([^']+)', import\.meta\.url\)\)/g

/** Replaces each call of `readSql` by a string. */
export const inlineSql: Plugin = {
  name: 'inline-sql',
  transform: {
    filter: { code: 'readSql(' },
    handler: (code, id) =>
      code.replaceAll(READ, (_call, file: string) =>
        JSON.stringify(readFileSync(join(dirname(id), file), 'utf8')),
      ),
  },
}
