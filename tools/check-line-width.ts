/**
 * Fails if a line of the work queue, the outbox, jobs or workflows is too long.
 *
 * The formatter does not wrap comments or strings, which hold all of the SQL, and oxlint has no rule for the width.
 */
import { globSync, readFileSync } from 'node:fs'

const COLUMNS_MAX = 120
const FOLDERS = [
  'core/queue',
  'core/events/outbox',
  'core/jobs',
  'core/workflows',
  'core/operate/{erasure,jobs,overview,repairs,schedules,search,workflows}',
]

/** Their long lines are in released migrations, which never change. */
const RELEASED = ['src/core/queue/tables.ts', 'src/core/events/outbox/tables.ts']

for (const folder of FOLDERS) {
  const paths = globSync(`src/${folder}/**/*.{ts,sql}`, { exclude: RELEASED })
  if (paths.length === 0)
    throw new Error(`${folder} has no files. If it has moved, update FOLDERS.`)
  for (const path of paths.toSorted()) {
    for (const [index, { length }] of readFileSync(path, 'utf8').split(/\r?\n/).entries()) {
      if (length <= COLUMNS_MAX) continue
      console.error(
        `${path}:${index + 1}: the line has ${length} columns. Wrap it at ${COLUMNS_MAX}.`,
      )
      process.exitCode = 1
    }
  }
}
