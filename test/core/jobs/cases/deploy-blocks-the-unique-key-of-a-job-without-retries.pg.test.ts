/**
 * A deploy interrupted the only attempt of a job, which then kept every later job with its unique key blocked.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { job, startWorker } from 'holdfast'
import { eventually } from '../../../support/eventually.ts'
import { queryOnce } from '../../../support/postgres-cluster.ts'
import { startRepairs } from '../../workflows/repair-rig.ts'

const KEY = { uniqueKey: 'account-7' }

for (const onDuplicate of ['ignore', 'ignore-until-finished', 'replace'] as const)
  test(`jobs with unknown outcomes do not hold their unique key (${onDuplicate})`, async (t) => {
    const started: string[] = []
    const sync = job<string>({
      name: 'sync',
      retry: { maxAttempts: 1 },
      onDuplicate,
      async run({ input, signal }) {
        started.push(input)
        if (input === 'interrupted') await once(signal, 'abort')
        if (input !== 'fine') throw new Error('no response')
      },
    })
    await using old = await startRepairs([], [sync])
    const first = await old.worker.jobs.enqueue(sync, 'interrupted', KEY)
    await eventually(() => started.length === 1)
    await old.worker.drain({ timeout: '1s' })
    // Version 0.3 has left the key in place.
    if (onDuplicate === 'ignore')
      await queryOnce(old.url, `update hf.job set unique_key = split_part(unique_key, '!', 1)`)
    const worker = await startWorker({
      jobs: [sync],
      environment: { DATABASE_URL: old.url, HOLDFAST_LOG_OUTPUT: 'none' },
    })
    t.after(() => worker.drain())

    for (const input of ['lost', 'fine']) {
      await worker.jobs.enqueue(sync, input, KEY)
      await worker.settle()
    }

    const { items } = await worker.jobs.list(sync, KEY)
    assert.deepEqual(
      items.map(({ status }) => status),
      ['completed', 'parked', 'parked'],
    )
    const { reasons } = await worker.jobs.retry(sync, first.id, { allow: ['duplicate'] })
    assert.match(reasons[0]?.reason ?? '', /A later job has its unique key/)
    assert.deepEqual(started, ['interrupted', 'lost', 'fine'])
  })
