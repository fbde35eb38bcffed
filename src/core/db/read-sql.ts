/**
 * Reads Holdfast's own `.sql` files.
 *
 * Only a checkout runs this. The build replaces each call by the file's text (`tools/inline-sql.ts`), so the
 * argument must be a literal path, relative to `import.meta.url`.
 */
import { readFileSync } from 'node:fs'

/** Returns the text of a file. */
export function readSql(file: URL): string {
  return readFileSync(file, 'utf8')
}
