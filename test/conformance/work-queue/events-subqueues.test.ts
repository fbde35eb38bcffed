/**
 * Tests the rules of the work queue on an edge with several subscriptions, whose turns another statement reads.
 */
import { engines, postgres } from '../../support/databases.ts'
import { byLevel } from '../../support/level.ts'
import { defineSubqueueRules } from './event-rules.ts'

for (const engine of byLevel({ push: [postgres], full: [...engines] }))
  defineSubqueueRules(engine, { name: 'HTTP' })
