/** Maps the rows of the table in `docs/failures/README.md` to their test files. */
import { globSync, readFileSync } from 'node:fs'

const TABLE = 'docs/failures/README.md'

/** A row of the table. */
export interface FailureMode {
  readonly id: string
  readonly name: string
}

/** All rows, in the table's order. */
export function failureModes(): readonly FailureMode[] {
  const rows = readFileSync(TABLE, 'utf8').matchAll(/^\| ([A-Z]\d+) +\| \[?([a-z0-9-]+)/gm)
  return [...rows].map(([, id = '', name = '']) => ({ id, name }))
}

/** The test file of the row with this ID or name. Throws if there is no such row, or it has no tests. */
export function failureModeFile(key: string): string {
  const mode = failureModes().find(({ id, name }) => id === key.toUpperCase() || name === key)
  if (mode === undefined)
    throw new Error(`'${key}' is not a suite, a file, a folder or a failure mode in ${TABLE}.`)
  const [file] = globSync(`test/failures/${mode.name}.*`)
  if (file === undefined) throw new Error(`${mode.id} (${mode.name}) has no file in test/failures.`)
  return file
}
