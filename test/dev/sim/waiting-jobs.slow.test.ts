/** Jobs that wait for a long time do not use up a run's limits. */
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
} from '../../core/jobs/simulated-rig.ts'
import { byLevel } from '../../support/level.ts'

test('jobs that always throw share their waits', async () => {
  const { jobs, maxAttempts } = byLevel({
    push: { jobs: 12, maxAttempts: 17 },
    full: { jobs: 50, maxAttempts: 45 },
  })
  let runs = 0
  const lateMinutes: number[] = []
  const send = job(mail, database, {
    ...defaults,
    retry: { maxAttempts },
    // The retries take more than a day, after which the default would park the jobs.
    keyRetention: '7d',
    run({ attempt }) {
      runs += 1
      if (attempt > 13) lateMinutes.push(Math.round(Date.now() / 60_000))
      throw new Error('rejected')
    },
  })
  await simulateJobs(send, (rig) => rig.enqueue(range(jobs)), {
    allowed: /rejected/,
  })
  assert.equal(runs, jobs * maxAttempts)
  assert.ok(new Set(lateMinutes).size < lateMinutes.length / 2, String(lateMinutes))
})

test('a job that is blocked for days needs no waits of its own', async () => {
  const started: number[] = []
  const send = job(mail, database, {
    ...defaults,
    run: ({ input, retryAfter }) => (started.push(input) === 1 ? retryAfter('5d') : undefined),
  })
  const script = async (rig: SimulatedJobs): Promise<void> => {
    for (const input of [1, 2]) {
      await rig.handle(({ jobs }) => jobs.enqueue(send, input, { uniqueKey: 'same' }))
      await sleep(1_000)
    }
  }
  await simulateJobs(send, script, { maxTimerWaits: 5 })
  assert.deepEqual(started, [1, 1, 2])
})

test('the cooldown of a circuit breaker is skipped', async () => {
  const times: number[] = []
  const send = job(mail, database, {
    ...defaults,
    breaker: { failures: 1, cooldown: '1h' },
    run() {
      if (times.push(Date.now()) < 3) throw new Error('rejected')
    },
  })
  await simulateJobs(send, (rig) => rig.enqueue([0]), { allowed: /rejected/ })
  assert.deepEqual(
    times.map((ms) => Math.round((ms - Math.min(...times)) / 60_000)),
    [0, 60, 120],
  )
})
