/**
 * J1: A job outlives its lease and runs twice at once.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { database, defaults, Gate, log, JobRig, media } from '../core/jobs/rig.ts'
import { postgres } from '../support/databases.ts'

/** The first attempt stalls until a second one has completed the job, and then writes. */
async function countPayouts({ isFenced }: { readonly isFenced: boolean }): Promise<number> {
  using stall = new Gate()
  const pay = job(media, database, {
    ...defaults,
    async run({ transaction }): Promise<void> {
      await stall.pass()
      if (isFenced) await transaction(({ tx }) => log(tx, 'paid'))
      else await rig.db.query(`insert into log (line) values ('paid')`)
    },
  })
  await using rig: JobRig = await JobRig.open(postgres, { jobs: [pay] }, 2)
  const id = await rig.enqueue(pay, '')
  await rig.time.advanceThrough(stall.reached)
  await rig.loseLeases()
  await rig.until(pay, id)
  stall.open()
  await rig.time.advanceUntil(() => rig.count('lease-lost') === 1)
  return (await rig.lines()).length
}

test('without a fence, both attempts pay', async () => {
  assert.equal(await countPayouts({ isFenced: false }), 2)
})

test('with a fenced transaction, only the attempt that holds the lease pays', async () => {
  assert.equal(await countPayouts({ isFenced: true }), 1)
})

test('the lease of a job that is only slow keeps being renewed', async () => {
  using stall = new Gate()
  const slow = job(media, database, { ...defaults, run: () => stall.pass() })
  await using rig = await JobRig.open(postgres, { jobs: [slow] }, 2)
  const id = await rig.enqueue(slow, '')
  const renewed = `select from hf.job where wake_at > started_at + interval '19 seconds'`
  await rig.time.advanceUntil(async () => (await rig.db.query(renewed)).rowCount === 1)
  stall.open()
  await rig.until(slow, id)
  assert.equal(rig.count('started'), 1)
})
