/**
 * Reconciles a million rows on PostgreSQL.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { insertItems, startMirror } from '../../support/reconciliation/rig.ts'

test('one missing and one changed row among a million are found, and each is repaired once', async () => {
  await using mirror = await startMirror({
    both: insertItems(1_000_000),
    copy: `delete from item where id = 'k500000'; update item set value = 'x' where id = 'k999999'`,
  })

  await mirror.comparisons(1)
  assert.deepEqual(await mirror.states(), { k500000: 'suspected', k999999: 'suspected' })
  await mirror.comparisons(1)
  assert.deepEqual(await mirror.states(), { k500000: 'repaired', k999999: 'repaired' })
  await mirror.comparisons(1)

  assert.deepEqual(await mirror.states(), {})
  assert.deepEqual(await mirror.repairs(), ['k500000', 'k999999'])
  assert.equal((await mirror.status(() => true))?.records, 1_000_000)
  assert.deepEqual(mirror.errors, [])
})
