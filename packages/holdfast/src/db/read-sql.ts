/**
 * Reads Holdfast's own `.sql` files.
 *
 * Only a checkout runs this. The build replaces each call by the file's text (`tools/inline-sql.ts`), so the call must
 * have the form `readSql(new URL('./NAME.sql', import.meta.url))`.
 */
import { readFileSync } from 'node:fs'

/** Returns the text of a file. */
export function readSql(file: URL): string {
  return readFileSync(file, 'utf8')
}
