/**
 * F8: An outage of a vendor outlasts the retries of background work.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import {
  database,
  defaults,
  mail,
  range,
  type SimulatedJobs,
  simulateJobs,
  sleep,
} from '../core/jobs/simulated-rig.ts'

const MAILS = 4
const HOUR_MS = 3_600_000

/** Enqueues mails at the start of an hour's outage, and counts what has happened an hour after its end. */
async function runOutage(options: { readonly retry?: { readonly maxAttempts: number } }) {
  const counts = { sent: 0, failed: 0, rejected: 0 }
  let isDown = true
  const send = job(mail, database, {
    ...defaults,
    ...options,
    run() {
      counts[isDown ? 'rejected' : 'sent'] += 1
      if (isDown) throw new Error('503 Service Unavailable')
    },
  })
  const script = async (rig: SimulatedJobs): Promise<void> => {
    await rig.enqueue(range(MAILS))
    await sleep(HOUR_MS)
    isDown = false
    await sleep(HOUR_MS)
    counts.failed = await rig.count(`status = 'failed'`)
  }
  await simulateJobs(send, script, { allowed: /503/ })
  return counts
}

test("with ten attempts, an hour's outage fails every job for good", async () => {
  assert.partialDeepStrictEqual(await runOutage({ retry: { maxAttempts: 10 } }), {
    sent: 0,
    failed: MAILS,
  })
})

test('with the default retries, every mail is sent once, and the vendor gets few requests meanwhile', async () => {
  const { rejected, ...outcome } = await runOutage({})
  assert.deepEqual(outcome, { sent: MAILS, failed: 0 })
  assert.ok(rejected > 10 * MAILS && rejected <= 13 * MAILS, String(rejected))
})
