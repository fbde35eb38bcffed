/**
 * How a job completes. A timeout in `complete` counts against its attempts, and a value that it returns without
 * declaring a result is discarded.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { database, defaults, log, media } from './rig.ts'
import { readLog } from '../../conformance/work-queue/rig.ts'
import { eventually } from '../../support/eventually.ts'
import { openRigs } from '../../conformance/attempts/rig.ts'
import { startRealTimeWorker } from './real-time-worker.ts'

const startRig = await openRigs()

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
    await using rig = await startRealTimeWorker({ jobs: [rollup] })

    const { id } = await rig.jobs.enqueue(rollup, 'today')
    const { failures } = await eventually(async () => {
      const found = await rig.jobs.get(rollup, id)
      return found?.status === status && found
    })

    assert.deepEqual(
      [starts, failures, await readLog(rig.db)],
      [{ run: 1, commit: 2 }, slowCount, lines],
    )
    const errors = rig.telemetry.filter((each) => each.type === 'error')
    assert.equal(errors.length, slowCount, errors.map(({ error }) => String(error)).join())
    assert.match(String(errors[0]?.error), /complete\(work, \{ timeout: '30s' \}\)/)
  })

for (const kind of ['job', 'complete'] as const)
  test(`${kind}: a response that could not even be stored is discarded`, async () => {
    const response = { messageId: 'm-1', headers: new Map(), request: {} }
    response.request = response

    await using rig = await startRig(kind, { run: () => response })

    await rig.assertState({ status: 'completed', starts: 1, error: null })
    assert.deepEqual(await rig.lines(), kind === 'job' ? [] : ['done'])
  })
