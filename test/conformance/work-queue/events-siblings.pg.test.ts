/**
 * Tests the rules of the work queue on an edge with several subscriptions.
 */
import { postgres } from '../../support/databases.ts'
import { defineSiblingRules } from './event-rules.ts'

defineSiblingRules(postgres, { name: 'HTTP' })
