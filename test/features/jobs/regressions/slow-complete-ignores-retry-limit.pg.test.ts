/** A statement in `complete` that exceeded its time limit was repeated for an hour, without a line in the log. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { postgres } from '../../../support/databases.ts'
import { database, defaults, JobRig, log, media } from '../rig.ts'

for (const [method, slowCount, status, lines] of [
  ['query', 2, 'failed', []],
  ['defer', 2, 'failed', []],
  ['query', 1, 'completed', ['done']],
] as const)
  test(`a job with two attempts is ${status} after ${slowCount} timeouts in tx.${method}`, async () => {
    const starts = { run: 0, commit: 0 }
    const rollup = job(media, database, {
      ...defaults,
      retry: ['10ms'],
      run({ complete }) {
        starts.run += 1
        return complete(
          async ({ tx }) => {
            starts.commit += 1
            await log(tx, 'done')
            if (starts.commit <= slowCount) await tx[method]('select pg_sleep(60)')
          },
          { timeout: status === 'failed' ? '500ms' : '2s' },
        )
      },
    })
    await using rig = await JobRig.open(postgres, { jobs: [rollup] })

    const { failures } = await rig.until(rollup, await rig.enqueue(rollup, 'today'), status)

    assert.deepEqual(
      [starts, failures, await rig.lines()],
      [{ run: 1, commit: 2 }, slowCount, lines],
    )
    const errors = rig.telemetry.filter((each) => each.type === 'error')
    assert.equal(errors.length, slowCount)
    assert.match(String(errors[0]?.error), /complete\(work, \{ timeout: '30s' \}\)/)
  })
