/**
 * Puts the text of the runtime's `.sql` files into its bundles, which therefore read no files and survive an
 * application's own bundler.
 */
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Plugin } from 'rolldown'

const READ = /readFileSync\(new URL\('([^']+\.sql)', import\.meta\.url\), 'utf8'\)/g

/** Replaces each `readFileSync(new URL('FILE.sql', import.meta.url), 'utf8')` by a string. */
export const inlineSql: Plugin = {
  name: 'inline-sql',
  transform: {
    filter: { code: '.sql' },
    handler: (code, id) =>
      code.replaceAll(READ, (_call, file: string) =>
        JSON.stringify(readFileSync(join(dirname(id), file), 'utf8')),
      ),
  },
}
