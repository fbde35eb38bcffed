/** Maps the rows of the table in `docs/failures/README.md` to their test files. */
import { existsSync, readFileSync } from 'node:fs'

const TABLE = 'docs/failures/README.md'

/** A row of the table. Its test file exists only if the protection is built. */
export interface FailureMode {
  readonly id: string
  readonly name: string
  readonly file: string
}

/** All rows, in the table's order. */
export function failureModes(): readonly FailureMode[] {
  const rows = readFileSync(TABLE, 'utf8').matchAll(/^\| ([A-Z]\d+) +\| \[?([a-z0-9-]+)/gm)
  return [...rows].map(([, id = '', name = '']) => ({
    id,
    name,
    file: `test/failures/${name}.test.ts`,
  }))
}

/** The test files of the rows with these IDs or names, or all that exist. Throws if a given row has no tests. */
export function failureModeFiles(wanted: readonly string[]): readonly string[] {
  const modes = failureModes()
  if (wanted.length === 0) return modes.map(({ file }) => file).filter(existsSync)
  const files = wanted.map((key) => {
    const mode = modes.find(({ id, name }) => id === key.toUpperCase() || name === key)
    if (mode === undefined) throw new Error(`Unknown failure mode '${key}'. ${TABLE} lists them.`)
    if (existsSync(mode.file)) return mode.file
    throw new Error(`${mode.id} (${mode.name}) has no tests. Add them in ${mode.file}.`)
  })
  return [...new Set(files)]
}
