/** New arrivals do not pass a backlog of many keys or tenants, even on a worker that has just started. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { byLevel } from '../../support/level.ts'
import { database, defaults, mail, range, simulateJobs, sleep } from '../jobs/simulated-rig.ts'

const BACKLOG = byLevel({ push: 240, full: 600 })
const SLOTS = 20

for (const owner of ['key', 'tenant'])
  test(`with one ${owner} per job, the backlog starts before the jobs that arrive later`, async () => {
    const started: number[] = []
    const send = job(mail, database, {
      ...defaults,
      ...(owner === 'key' && { key: String, concurrency: { maxPerKey: 1 } }),
      async run({ input }) {
        started.push(input)
        await sleep(3_000)
      },
    })
    await simulateJobs(send, async (rig) => {
      let enqueued = 0
      const enqueue = async (count: number): Promise<void> => {
        const inputs = range(count).map(() => enqueued++)
        if (owner === 'key') await rig.enqueue(inputs)
        else for (const input of inputs) await rig.enqueue([input], String(input))
      }
      await enqueue(BACKLOG)
      await rig.cluster.stop(0)
      await rig.cluster.start(0)
      while (started.length < BACKLOG + SLOTS) {
        await enqueue(5)
        await sleep(3_000)
      }
      const first = new Set(started.slice(0, BACKLOG + SLOTS))
      assert.deepEqual(
        range(BACKLOG).filter((each) => !first.has(each)),
        [],
      )
    })
  })
