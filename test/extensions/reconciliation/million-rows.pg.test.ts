/**
 * Reconciles several pages of rows that the two sides sort differently, on PostgreSQL: a million with `--full`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { byLevel } from '../../support/level.ts'
import { startMirror } from '../../support/reconciliation/rig.ts'

const ROWS = byLevel({ push: 51_000, full: 1_000_000 })
const PREFIXES = ['A', 'a', 'Z', 'é', '_', '😀']
const keyOf = (n: number): string => `${PREFIXES[n % PREFIXES.length]}${n}`
const [MISSING, CHANGED] = [keyOf(ROWS / 2), keyOf(ROWS - 1)]

const FILL = `
  insert into item
  select ('{${PREFIXES.join()}}'::text[])[n % ${PREFIXES.length} + 1] || n, 'é' || n
  from generate_series(1, ${ROWS}) n;
  analyze item`

/** conda-forge builds PostgreSQL 14 without ICU, so only the pages are tested on that version. */
const SORT_BY_ICU = `
  do $$ begin
    if current_setting('server_version_num')::int >= 150000 then
      alter table item alter id type text collate "und-x-icu";
    end if;
  end $$`

test(`one missing and one changed row among ${ROWS} are found, and each is repaired once`, async () => {
  await using mirror = await startMirror({
    both: FILL,
    source: 'alter table item alter id type text collate "C"',
    copy: `delete from item where id = '${MISSING}'; update item set value = 'x' where id = '${CHANGED}'; ${SORT_BY_ICU}`,
  })

  await mirror.comparisons(1)
  assert.deepEqual(await mirror.states(), { [MISSING]: 'suspected', [CHANGED]: 'suspected' })
  await mirror.comparisons(1)
  assert.deepEqual(await mirror.states(), { [MISSING]: 'repaired', [CHANGED]: 'repaired' })
  await mirror.comparisons(1)

  assert.deepEqual(await mirror.states(), {})
  assert.deepEqual((await mirror.repairs()).toSorted(), [MISSING, CHANGED].toSorted())
  assert.equal((await mirror.status(() => true))?.records, ROWS)
  assert.deepEqual(mirror.errors, [])
})
