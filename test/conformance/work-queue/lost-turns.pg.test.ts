/**
 * Ready items that have lost their turns get new ones (`core/queue/lost-turns.ts`).
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { JOB_MIGRATIONS } from '../../../src/core/jobs/tables.ts'
import { jobDriver } from '../../core/jobs/driver.ts'
import { postgres } from '../../support/databases.ts'
import { assertCovered, keyed, range, SECOND, tenant, WorkRig } from './rig.ts'

const open = () => WorkRig.open(postgres, jobDriver(), { run: () => 'done' }, 0)

const countReports = (rig: WorkRig): number =>
  rig.telemetry.filter((each) => each.type === 'error' && each.code === 'HF_TURN_LOST').length

const LOSSES = {
  'its account': 'delete from hf.job_turn where has_keys',
  'its key': 'delete from hf.job_turn where not has_keys',
  'a later start for its keys': `update hf.job_turn set from_at = from_at + '1 ms' where has_keys`,
  'an earlier end': `update hf.job_turn set until_at = from_at - interval '1 us' where not has_keys`,
}

for (const [name, loss] of Object.entries(LOSSES))
  test(`a job that is stranded by the turn of ${name} starts within a minute, which is reported`, async () => {
    await using rig = await open()
    await rig.enqueue(keyed('a1'), tenant('acme'))
    await rig.db.query(loss)
    await rig.addWorker()
    await rig.time.advance(SECOND, 10)
    rig.assertStarted('')

    await rig.time.advance(SECOND, 30)

    rig.assertStarted('a1')
    assert.equal(countReports(rig), 1)
  })

test('a stranded job is found behind a backlog, of which nothing is reported', async () => {
  await using rig = await open()
  await rig.enqueue(range(1_500).map((n) => ({ label: `${n}`, key: `a${n % 7}` })))
  await rig.db.query('update hf.job set version = 2')
  await rig.enqueue(keyed('z1'))
  await rig.db.query(`delete from hf.job_turn where key = 'z'`)
  await rig.addWorker()

  await rig.time.advance(SECOND, 70)

  rig.assertStarted('z1')
  assert.equal(countReports(rig), 1)
})

test('the migration repairs the turns that an earlier version has lost', async () => {
  await using rig = await open()
  await rig.enqueue(keyed('a1 b1'), tenant('acme'))
  await rig.db.query('delete from hf.job_turn where has_keys')

  const { sql = '' } = JOB_MIGRATIONS.find(({ name }) => name === 'lost_turns') ?? {}
  await rig.db.query(sql)

  await assertCovered(rig.db, 'job')
})
