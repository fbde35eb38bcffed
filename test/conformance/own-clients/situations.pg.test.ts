/** A write commits once or not at all, and the reported outcome is true, with every client. */
import { freshPostgresUrl } from '../../support/databases.ts'
import { isFull } from '../../support/level.ts'
import { CLIENTS } from '../../support/own-clients/clients.ts'
import { testSituations } from '../../support/own-clients/situations.ts'

await testSituations(CLIENTS, await freshPostgresUrl(), isFull)
