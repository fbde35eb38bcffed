/** An unawaited statement failed just before the COMMIT, which the server turned into a ROLLBACK. The response was 201. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { send } from '../../../support/idempotent-routes.ts'
import { startRoute } from '../single-route.ts'

test('an order is acknowledged only if it is stored, wherever the error falls', async () => {
  let reads = 0
  await using app = await startRoute(async (tx) => {
    const audit = async (count: number): Promise<void> => {
      for (let read = 0; read < count; read += 1) await tx.query('select 1')
      await tx.query('select 1 / 0')
    }
    await tx.query('insert into orders values ($1)', [reads])
    audit(reads).catch(() => {})
    return { status: 201 }
  })
  const statuses = new Set<number>()

  for (; reads < 8; reads += 1) {
    const { status } = await send(app, { key: `key-${reads}` })
    const { rowCount } = await app.db.query('select from orders where id = $1', [reads])
    assert.equal(rowCount, status === 201 ? 1 : 0, `after ${reads} reads`)
    statuses.add(status)
  }

  assert.deepEqual(statuses, new Set([201, 500]))
})
