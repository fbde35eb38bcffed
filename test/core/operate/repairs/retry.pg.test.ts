/**
 * A payout refunded in `onFailed`. Two retries of all failed jobs left the ledger with `refunded, refunded, paid`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { queryOnce } from '../../../support/postgres-cluster.ts'
import { startRepairs } from '../../workflows/repair-rig.ts'

test('a job whose onFailed has committed runs again only if that risk is named', async () => {
  const ledger: string[] = []
  let isBankDown = true
  function pay(): void {
    if (isBankDown) throw new Error('503 Service Unavailable')
    ledger.push('paid')
  }
  const options = { retry: ['1ms'], run: pay } as const
  const payout = job({ ...options, name: 'payout', onFailed: () => void ledger.push('refunded') })
  const plain = job({ ...options, name: 'plain' })
  await using app = await startRepairs([], [payout, plain])
  const { jobs } = app.worker
  const { id } = await jobs.enqueue(payout, undefined)
  await jobs.enqueue(plain, undefined)
  await app.worker.settle()
  const retryAll = async () => {
    const { changed, reasons } = await jobs.retry('*', { status: 'failed', error: '503' })
    await app.worker.settle()
    assert.deepEqual([changed, reasons.map((each) => each.id)], [1, [id]])
  }

  await retryAll()
  assert.match(
    await app.cli(`jobs retry payout ${id}`),
    /committed its `onFailed`.*--allow handled/,
  )
  assert.match(await app.cli('jobs retry payout --all --yes'), /0 jobs retried\nSkipped 1 job/)
  // This is how version 0.3 has stored it.
  await queryOnce(
    app.url,
    `update hf.job set context = '{}', setback_at = started_at - interval '1 ms' where name = 'payout'`,
  )
  await retryAll()
  assert.deepEqual(ledger, ['refunded'])

  isBankDown = false
  await jobs.retry(payout, id, { allow: ['handled'] })
  await app.worker.settle()
  assert.deepEqual(ledger, ['refunded', 'paid'])
})
