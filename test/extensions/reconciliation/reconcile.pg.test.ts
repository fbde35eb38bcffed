/**
 * Tests reconciliation and its commands on PostgreSQL.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { selectRecords } from 'holdfast/reconciliation'
import pg from 'pg'
import { runCli } from '../../support/command-line.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { insertItems, startMirror } from '../../support/reconciliation/rig.ts'

const FOLDER = fileURLToPath(new URL('../../support/reconciliation/', import.meta.url))

// The tests mostly wait for the next comparison.
describe('reconciliation', { concurrency: 3 }, () => {
  test('a healthy system under load has no drift', async () => {
    await using mirror = await startMirror({ both: insertItems(100) }, { grace: '12s' })
    let isLoading = true
    const write = async (): Promise<void> => {
      // oxlint-disable-next-line no-unmodified-loop-condition -- the test ends the load.
      for (let n = 0; isLoading; n += 1) await mirror.put(`w${n}`, 1_500)
    }
    const load = write()

    await mirror.status(({ suspected }) => suspected > 0)
    // Comparisons are at least a second apart, so these outlast the grace period.
    await mirror.comparisons(14).finally(() => (isLoading = false))
    await load
    const seen: unknown[] = []
    await eventually(async () => {
      const states = Object.values(await mirror.states())
      seen.push(...states)
      return states.length === 0
    }, 'nothing is in flight')
    assert.ok(seen.every((state) => state === 'suspected'))

    assert.deepEqual(await mirror.repairs(), [])
  })

  test('M23: rows that cancel out in an XOR are found, and duplicates are never repaired', async () => {
    await using mirror = await startMirror(
      {
        both: `insert into item values ('twice', 'a'), ('k', 'a')`,
        copy: `update item set value = 'b' where id = 'twice'; insert into item values ('extra', 'a')`,
      },
      // Each side has two equal rows, so the counts agree and both XORs are zero.
      {
        records: `select id as key, value from item union all select * from item where id = 'twice';`,
      },
    )

    await mirror.status(({ repairsTotal }) => repairsTotal === 1)
    await mirror.comparisons(1)

    assert.deepEqual(await mirror.states(), { twice: 'confirmed' })
    assert.deepEqual(await mirror.repairs(), ['extra'])
  })

  test('excessive-drift-stops-repairs: too much drift stops the repairs until an operator allows it', async () => {
    await using mirror = await startMirror({ source: insertItems(11) })
    const cli = (...args: string[]) => runCli(['reconcile', ...args], mirror.environment)

    await mirror.status(({ outcome, unrepaired }) => outcome === 'stopped' && unrepaired === 11)
    const list = await cli('list', FOLDER)
    assert.equal(list.code, 1)
    assert.match(list.out, /11 records have drifted, and the limit is 10.* --max-drift 11/)
    assert.match((await cli('show', 'items', FOLDER)).out, /expected 'v1', actual no record/)
    assert.match((await cli('run', 'item', FOLDER)).errors, /Declared reconciliations: copy.items/)
    assert.match((await cli('run', 'items', FOLDER, '--max-drift', '1%')).errors, /from 1 to 10000/)
    assert.deepEqual(await mirror.repairs(), [])

    await cli('run', 'copy.items', FOLDER, '--max-drift', '11')

    await mirror.status(({ repairsTotal, isRequested }) => repairsTotal === 11 && !isRequested)
  })

  test('more differences than can be kept stop the comparison', async () => {
    await using mirror = await startMirror({ source: insertItems(10_001) }, { every: '1h' })

    const status = await mirror.status(({ outcome }) => outcome === 'stopped')

    assert.match(status?.detail ?? '', /more than 10000 records differ/)
    assert.deepEqual(await mirror.repairs(), [])
  })

  test('a dry run reports the repairs and calls none, and ignored differences are not drift', async () => {
    await using mirror = await startMirror(
      { source: insertItems(2) },
      { dryRun: true, ignore: ({ key }) => key === 'k2' },
    )

    await mirror.status(({ unrepaired }) => unrepaired === 1)

    assert.deepEqual(await mirror.inCopy('select key, detail from hf.difference'), [
      { key: 'k1', detail: 'dry run: would call copy.correct' },
    ])
    assert.deepEqual(await mirror.repairs(), [])
  })

  test('the comparison that confirms the differences of a requested dry run is a dry run too', async () => {
    await using mirror = await startMirror({}, { every: '1h' })
    await mirror.status(({ outcome }) => outcome === 'completed')
    await mirror.inCopy(`insert into item values ('extra', 'a')`)

    await runCli(['reconcile', 'run', 'items', FOLDER, '--dry-run'], mirror.environment)

    await mirror.status(({ unrepaired, repairsTotal }) => unrepaired + repairsTotal === 1)
    assert.deepEqual(await mirror.repairs(), [])
  })

  test('a repair is verified after the grace period, so that new damage is not taken for the old one', async () => {
    await using mirror = await startMirror({ source: insertItems(1) }, { every: '1h' })

    await mirror.status(({ repaired, repairsTotal }) => repairsTotal === 1 && repaired === 0)
  })

  test('distinct-repairs-have-distinct-keys: the same damage is repaired again, but a refused or ineffective repair only on request', async () => {
    await using mirror = await startMirror({
      source: `insert into item values ('again', 'a'), ('no', 'a'), ('noop', 'has no effect')`,
      copy: `insert into item values ('no', 'locked')`,
    })
    await eventually(async () => (await mirror.repairs()).length === 2, 'all repairs are called')
    await mirror.comparisons(2)
    assert.deepEqual(await mirror.states(), { no: 'refused', noop: 'ineffective' })

    await mirror.inCopy(`delete from item where id = 'again'`)
    await eventually(async () => (await mirror.repairs()).length === 3, 'it is repaired again')
    assert.deepEqual(await mirror.repairs(), ['again', 'again', 'noop'])

    await runCli(['reconcile', 'run', 'items', FOLDER, '--retry'], mirror.environment)
    await eventually(async () => (await mirror.repairs()).length === 4, 'the repair is retried')
  })

  test('a row as the key fails the first comparison, not the first with a second page', async () => {
    await using mirror = await startMirror(
      { both: insertItems(1) },
      { records: 'select (id, value) as key, value from item', every: '1h' },
    )

    const status = await mirror.status(({ outcome }) => outcome !== null)

    assert.equal(status?.outcome, 'failed')
    assert.match(mirror.errors.join(), /the key is a row/)
  })

  test('keys of other types than text are compared across several pages', async () => {
    const keys = [
      'md5(id)::uuid',
      'substr(id, 2)::numeric / 8',
      'id::char(12)',
      `convert_to(id, 'UTF8')`,
      `'2020-01-01'::timestamptz + substr(id, 2)::int * interval '1 microsecond'`,
      `array[id, '"']`,
    ]
    const pool = new pg.Pool({ connectionString: await freshPostgresUrl() })
    await using _ = { [Symbol.asyncDispose]: async () => pool.end() }
    await pool.query(`create table item (id text, value text); ${insertItems(1_001)}`)
    const partitions = Array.from({ length: 4_096 }, (_each, partition) => partition)

    const compared = keys.map(async (key) => {
      const handler = selectRecords(`select ${key} as key, value from item`)
      const read = async (after: string | null) => {
        const context = {
          input: { asOf: '2020-01-01', after, partitions },
          '~executor': pool,
          projections: { version: async () => 1 },
        }
        return handler(context)
      }
      const first = await read(null)
      const records = [...first.records, ...(await read(first.next)).records]
      assert.deepEqual([records.length, new Map(records).size], [1_001, 1_001], key)
    })
    await Promise.all(compared)
  })

  for (const row of [`(null, 'a')`, `('k', null)`, `('k', repeat('a', 1001))`]) {
    test(`incomparable-rows-fail-the-query: the row ${row} fails the comparison instead of being left out`, async () => {
      await using mirror = await startMirror(
        { copy: `insert into item values ${row}` },
        { every: '1h' },
      )

      await mirror.status(({ outcome }) => outcome === 'failed')

      assert.match(mirror.errors.join(), /a key or value is null, or is longer/)
    })
  }
})
