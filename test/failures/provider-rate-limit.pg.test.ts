/**
 * J3: A burst of jobs exceeds a provider's rate limit.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { database, defaults, entries, JobRig, media } from '../core/jobs/rig.ts'
import { postgres } from '../support/databases.ts'

const LIMIT = { max: 10, per: '1s' } as const

/** Returns the most requests that the provider has received from three instances within a second. */
async function measurePeak(options: { readonly rate?: typeof LIMIT }): Promise<number> {
  const times: number[] = []
  const send = job(media, database, {
    ...defaults,
    ...options,
    run: (): void => void times.push(rig.time.nowMs),
  })
  await using rig: JobRig = await JobRig.open(postgres, { jobs: [send] }, 3)
  await rig.outside().enqueueMany(send, entries(35))
  await rig.time.advanceUntil(() => rig.count('completed') === 35)
  return Math.max(
    ...times.map((from) => times.filter((ms) => ms >= from && ms < from + 1_000).length),
  )
}

test('without a rate, a burst exceeds the limit', async () => {
  assert.ok((await measurePeak({})) > LIMIT.max)
})

test('with a rate, all instances together stay within it', async () => {
  assert.ok((await measurePeak({ rate: LIMIT })) <= LIMIT.max)
})
