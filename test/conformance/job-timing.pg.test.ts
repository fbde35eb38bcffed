/**
 * The properties of jobs that need real time to pass, because the database's clock decides them.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { job } from 'holdfast'
import {
  database,
  defaults,
  entries,
  eventually,
  JobRig,
  log,
  media,
} from '../features/jobs/rig.ts'
import { engines } from '../support/databases.ts'

for (const engine of engines) {
  suite(`jobs in real time on ${engine.name}`, () => {
    test('a serializable transaction outlasts a heartbeat', async () => {
      let runs = 0
      const encode = job(media, database, {
        ...defaults,
        run: ({ complete, progress }) =>
          complete(
            async ({ tx }) => {
              runs += 1
              await log(tx, 'done')
              progress({ done: runs })
              await delay(1_300)
            },
            { timeout: '30s' },
          ),
      })
      await using rig = await JobRig.open(engine, {
        jobs: [encode],
        db: { ...database, isolation: 'serializable' },
      })
      await rig.until(encode, await rig.enqueue(encode, ''))
      assert.equal(runs, 1)
    })

    test('three instances keep the limits on concurrency and rate, overall and per key', async () => {
      const running: string[] = []
      const starts: { key: string; ms: number; all: number; own: number }[] = []
      const encode = job(media, database, {
        ...defaults,
        key: (input) => input,
        concurrency: { max: 4, maxPerKey: 2 },
        rate: { max: 8, maxPerKey: 4, per: '400ms' },
        async run({ input: key }) {
          starts.push({
            key,
            ms: performance.now(),
            all: running.push(key),
            own: running.filter((each) => each === key).length,
          })
          await delay(30)
          running.splice(running.indexOf(key), 1)
        },
      })
      await using rig = await JobRig.open(engine, { jobs: [encode] }, 3)
      await rig.outside().enqueueMany(
        encode,
        entries(36, (index) => 'aaabcd'.charAt(index % 6)),
      )
      await eventually(() => rig.count('completed') === 36)
      for (const { key, ms, all, own } of starts) {
        const window = starts.filter((each) => each.ms >= ms && each.ms < ms + 400)
        assert.ok(all <= 4 && own <= 2, `${all} ran at once, and ${own} for one key`)
        assert.ok(window.length <= 8 && window.filter((each) => each.key === key).length <= 4)
      }
    })
  })
}
