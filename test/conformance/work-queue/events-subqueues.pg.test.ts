/**
 * Tests the rules of the work queue on an edge with several subscriptions, whose turns another statement reads.
 */
import { postgres } from '../../support/databases.ts'
import { defineSubqueueRules } from './event-rules.ts'

defineSubqueueRules(postgres, { name: 'HTTP' })
