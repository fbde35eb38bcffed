/**
 * Ordered batches in a service, on the simulated database.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { database, defaults, mail, range, simulateJobs, sleep } from './simulated-rig.ts'

test('ordered batches of two instances wait, find the bad job, and write once in order', async () => {
  const send = job(mail, database, {
    ...defaults,
    key: (n) => String(n % 2),
    ordered: true,
    batch: {
      maxSize: 8,
      maxWait: '5s',
      run: ({ items, complete }) =>
        complete(async ({ tx }) => {
          for (const { input, attempt } of items) {
            if (input === 5 && attempt < 6) throw new Error('not yet')
            const { rowCount } = await tx.query('select from log where line = $1', [`${input - 2}`])
            assert.equal(rowCount, input < 2 ? 0 : 1)
            await tx.query('insert into log values ($1)', [`${input}`])
          }
        }),
    },
  })
  await simulateJobs(
    send,
    async (rig) => {
      await rig.enqueue(range(3), 'acme')
      await sleep(2_000)
      assert.deepEqual(await rig.lines(), [])
      await rig.enqueue(range(12).slice(3), 'acme')
      while ((await rig.count(`status = 'completed'`)) < 12) await sleep(2_000)
      assert.equal((await rig.lines()).length, 12)
      assert.equal(await rig.count('failures > 0'), 1)
    },
    { instances: 2, allowed: /not yet/ },
  )
})
