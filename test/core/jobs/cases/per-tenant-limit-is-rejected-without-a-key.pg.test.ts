/** A declaration with `maxPerKey` needed a `key` or a principal, although the default key is the tenant. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, quota, workflow } from 'holdfast'
import { quick, startRepairs } from '../../workflows/repair-rig.ts'

test('without a key, each tenant has its own rate and its own circuit breaker', async () => {
  const started: string[] = []
  const rate = { maxPerKey: 2, per: '1h' } as const
  const shared = quota({ name: 'provider', ...rate })
  const mail = job({ name: 'mail', rate, run: ({ tenant }) => void started.push(`mail ${tenant}`) })
  const trial = workflow({
    name: 'trial',
    ...quick,
    run: (w) => w.step('call', () => void started.push(`trial ${w.tenant}`), { rate: shared }),
  })
  const hook = job({
    name: 'hook',
    concurrency: { maxPerKey: 1 },
    breaker: { failures: 2, cooldown: '1h' },
    retry: ['1h'],
    run({ tenant }) {
      started.push(`hook ${tenant}`)
      throw new Error('The endpoint is down.')
    },
  })
  await using rig = await startRepairs([trial], [mail, hook])

  for (const tenant of ['a', 'b'])
    for (const id of ['1', '2', '3']) {
      for (const each of [mail, hook]) await rig.worker.jobs.enqueue(each, undefined, { tenant })
      await rig.worker.workflows.start(trial, id, { tenant })
      await rig.worker.settle()
    }

  const scopes = ['hook a', 'hook b', 'mail a', 'mail b', 'trial a', 'trial b']
  assert.deepEqual(
    started.toSorted(),
    scopes.flatMap((each) => [each, each]),
  )
})
