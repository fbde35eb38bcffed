/** The option `db` commits exactly once with every client. `examples/recipes/prisma` runs the same suite for Prisma. */
import { freshPostgresUrl } from '../../support/databases.ts'
import { testFaults } from '../../support/own-clients/faults-suite.ts'

await testFaults(
  new URL('../../support/own-clients/clients.ts', import.meta.url),
  await freshPostgresUrl(),
)
