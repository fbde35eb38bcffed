/**
 * Tests which line a report names as the origin of a statement.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findSenderLine } from '../../database/statement-origin.ts'

const ORM_FRAME = '    at execute (file:///srv/node_modules/drizzle-orm/pg-proxy/session.js:81:5)'
const USER_FRAME = '    at run (file:///srv/orders/service.ts:12:5)'

function lineOf(...frames: readonly string[]): string | undefined {
  const stack = Object.assign(new Error('sent'), { stack: frames.join('\n') })
  return findSenderLine({ text: 'select 1', stacks: [stack], context: undefined })
}

test("a statement is located in the user's code, and never in a query builder", () => {
  assert.equal(lineOf(ORM_FRAME, USER_FRAME), 'orders/service.ts:12')
  assert.equal(lineOf(ORM_FRAME), undefined)
})
