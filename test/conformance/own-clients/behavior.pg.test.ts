/** The errors, limits and settings of the option `db`. `examples/recipes/prisma` runs the same suite for Prisma. */
import { freshPostgresUrl } from '../../support/databases.ts'
import { testBehavior } from '../../support/own-clients/behavior-suite.ts'
import { CLIENTS } from '../../support/own-clients/clients.ts'

await testBehavior(CLIENTS, await freshPostgresUrl(), await freshPostgresUrl())
