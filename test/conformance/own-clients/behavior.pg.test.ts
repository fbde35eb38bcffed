/** The errors, limits and settings of the option `db`. */
import { freshPostgresUrl } from '../../support/databases.ts'
import { testBehavior } from '../../support/own-clients/behavior-suite.ts'
import { CLIENTS } from '../../support/own-clients/clients.ts'

await testBehavior(CLIENTS, await freshPostgresUrl(), await freshPostgresUrl())
