/**
 * Checks that the bundle, like the sources, loads only the core for a worker, and that importing it is cheap.
 */
import assert from 'node:assert/strict'
import { cpSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { VERSION } from '../../packages/create-holdfast/src/manifest.ts'
import { checkLoadedModules } from '../core/worker/loading/check.ts'
import { startManagedPostgres } from '../support/managed-postgres.ts'
import { emptyProject, ROOT } from './project.ts'

const IMPORTED_BYTES_MAX = 1_400_000

/** Runs the program of `test/core/worker/loading` against the packed package. */
export async function checkLoading(): Promise<void> {
  const project = emptyProject()
  const program = join(project.folder, 'program.mts')
  cpSync(join(ROOT, 'test/core/worker/loading/program.ts'), program)
  await project.run(`npm init -y && npm install '${ROOT}/holdfast-${VERSION}.tgz'`)
  await using server = await startManagedPostgres()

  const imported = await checkLoadedModules([program], server.url)

  const bytes = imported.reduce((sum, url) => sum + statSync(new URL(url)).size, 0)
  assert.ok(bytes <= IMPORTED_BYTES_MAX, `Importing the library loads ${bytes} bytes.`)
}
