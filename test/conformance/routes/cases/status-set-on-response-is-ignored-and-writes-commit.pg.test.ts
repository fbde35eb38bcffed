/** A handler kept its `res.status(402)`. The order committed, and the client got 200. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { send } from '../../../support/idempotent-routes.ts'
import { startRoute } from '../single-route.ts'

test('a response without a status is an error, and rolls back', async () => {
  const responses: unknown[] = [{ body: { error: 'The credit limit is exceeded.' } }, undefined]
  await using app = await startRoute(async (tx, res) => {
    await tx.query(`insert into orders values ('refused')`)
    res.status(402)
    // The types refuse both.
    return responses.shift() as never
  })

  for (const key of ['object', 'nothing'])
    assert.match((await send(app, { key })).text, /HF_HANDLER_FAILED/)

  assert.equal((await app.db.query('table orders')).rowCount, 0)
})
