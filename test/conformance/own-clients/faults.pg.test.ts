/** The option `db` commits exactly once with every client. */
import { freshPostgresUrl } from '../../support/databases.ts'
import { testFaults } from '../../support/own-clients/faults-suite.ts'

await testFaults(
  new URL('../../support/own-clients/clients.ts', import.meta.url),
  await freshPostgresUrl(),
)
