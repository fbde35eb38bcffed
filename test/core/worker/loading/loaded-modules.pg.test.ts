/**
 * A process loads the code of a feature only if it needs it (ADR 0106).
 */
import { join } from 'node:path'
import { test } from 'node:test'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { checkLoadedFeatures } from './check.ts'

test('a service and a worker load only the features that they use or whose tables exist', async () => {
  const program = join(import.meta.dirname, 'program.ts')

  await checkLoadedFeatures(['--conditions=holdfast-src', program], await freshPostgresUrl())
})
