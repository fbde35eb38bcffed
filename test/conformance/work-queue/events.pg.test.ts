/**
 * Tests the rules of the work queue for events, on the transports that need no server.
 */
import { engines } from '../../support/databases.ts'
import { defineEventRules } from './event-rules.ts'
import { TRANSPORTS } from './event-transports.ts'

for (const engine of engines)
  for (const transport of TRANSPORTS) defineEventRules(engine, transport)
