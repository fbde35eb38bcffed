/**
 * Reconciles more rows than a comparison holds in memory, on PostgreSQL: a million with `--full`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { byLevel } from '../../support/level.ts'
import { insertItems, startMirror } from '../../support/reconciliation/rig.ts'

const ROWS = byLevel({ push: 120_000, full: 1_000_000 })
const [MISSING, CHANGED] = [`k${ROWS / 2}`, `k${ROWS - 1}`]

test(`one missing and one changed row among ${ROWS} are found, and each is repaired once`, async () => {
  await using mirror = await startMirror({
    both: insertItems(ROWS),
    copy: `delete from item where id = '${MISSING}'; update item set value = 'x' where id = '${CHANGED}'`,
  })

  await mirror.comparisons(1)
  assert.deepEqual(await mirror.states(), { [MISSING]: 'suspected', [CHANGED]: 'suspected' })
  await mirror.comparisons(1)
  assert.deepEqual(await mirror.states(), { [MISSING]: 'repaired', [CHANGED]: 'repaired' })
  await mirror.comparisons(1)

  assert.deepEqual(await mirror.states(), {})
  assert.deepEqual(await mirror.repairs(), [MISSING, CHANGED].toSorted())
  assert.equal((await mirror.status(() => true))?.records, ROWS)
  assert.deepEqual(mirror.errors, [])
})
