/**
 * Checks that the bundle, like the sources, loads a feature only when it is needed.
 */
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { VERSION } from '../../packages/create-holdfast/src/manifest.ts'
import { checkLoadedFeatures } from '../core/worker/loading/check.ts'
import { startManagedPostgres } from '../support/managed-postgres.ts'
import { emptyProject, ROOT } from './project.ts'

/** Runs the program of `test/core/worker/loading` against the packed package. */
export async function checkLoading(): Promise<void> {
  const project = emptyProject()
  const program = join(project.folder, 'program.mts')
  cpSync(join(ROOT, 'test/core/worker/loading/program.ts'), program)
  await project.run(`npm init -y && npm install '${ROOT}/holdfast-${VERSION}.tgz' zod`)
  await using server = await startManagedPostgres()

  await checkLoadedFeatures([program], server.url)
}
