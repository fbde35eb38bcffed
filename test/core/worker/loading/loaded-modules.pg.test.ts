/**
 * A user of the library does not pay for services (ADR 0137).
 */
import { join } from 'node:path'
import { test } from 'node:test'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { checkLoadedModules } from './check.ts'

test('a worker loads only the core', async () => {
  const program = join(import.meta.dirname, 'program.ts')

  await checkLoadedModules(['--conditions=holdfast-src', program], await freshPostgresUrl())
})
