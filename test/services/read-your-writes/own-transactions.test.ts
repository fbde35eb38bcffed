/**
 * Tests the warning about an event of the application's own transaction, for which no client gets a receipt.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { articles, buildBlog } from '../../support/read-model/system.ts'
import { connectSystem } from 'holdfast/services'

// The warning precedes the first statement.
const noDatabase = { '~schema': 'hf', query: () => Promise.reject(new Error('no database')) }

const emitTwice = async (freshness: 'primary' | 'read-your-writes'): Promise<void> => {
  const events = connectSystem(buildBlog({ freshness }).backend)
  for (const name of ['a', 'b'])
    await assert.rejects(events.in(noDatabase).emit(articles.posted, { name }), /no database/)
}

test('an outbox warns once about an event that a read-your-writes query cannot wait for', async (t) => {
  const warn = t.mock.method(process, 'emitWarning', () => {})

  await emitTwice('primary')
  assert.equal(warn.mock.callCount(), 0)
  await emitTwice('read-your-writes')

  assert.equal(warn.mock.callCount(), 1)
  assert.match(String(warn.mock.calls[0]?.arguments[0]), /own transaction emits articles\.posted/)
})
