/**
 * J2: A crash loses an hour of progress.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { z } from 'zod'
import { database, defaults, Gate, JobRig, media } from '../core/jobs/rig.ts'
import { postgres } from '../support/databases.ts'

/** Returns how many parts were encoded, if the first worker stops for good before the last of 60. */
async function countParts({
  hasCheckpoints,
}: {
  readonly hasCheckpoints: boolean
}): Promise<number> {
  using crash = new Gate()
  let parts = 0
  const encode = job(media, database, {
    ...defaults,
    checkpoint: z.int(),
    async run({ checkpoint = 0, saveCheckpoint }) {
      for (let part = checkpoint; part < 60; part += 1) {
        if (part === 59) await crash.pass()
        parts += 1
        if (hasCheckpoints) await saveCheckpoint(part + 1)
      }
    },
  })
  await using rig = await JobRig.open(postgres, { jobs: [encode] }, 2)
  const id = await rig.enqueue(encode, '')
  await rig.time.advanceThrough(crash.reached)
  await rig.loseLeases()
  await rig.until(encode, id)
  crash.open()
  return parts
}

test('without checkpoints, the next attempt repeats all the work', async () => {
  assert.equal(await countParts({ hasCheckpoints: false }), 119)
})

test('with checkpoints, it repeats none of it', async () => {
  assert.equal(await countParts({ hasCheckpoints: true }), 60)
})
