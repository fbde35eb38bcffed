/**
 * `retry` continues failed jobs and runs, from the client and from the command line. It skips work that could then
 * pay twice or after a refund, unless the operator names that risk.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, workflow } from 'holdfast'
import { queryOnce } from '../../../support/postgres-cluster.ts'
import { quick, startRepairs, Vendor } from './rig.ts'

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

test('a run whose step has used up its retries is failed, and `retry` continues it from that step', async () => {
  const vendor = new Vendor(/account/)
  const provision = workflow({
    ...quick,
    name: 'provision',
    async run(w) {
      await w.step('charge', () => vendor.effects.push('charge'))
      await w.step('create-account', vendor.apply('account'))
    },
  })
  await using app = await startRepairs([provision])
  await app.worker.workflows.start(provision, 'o1')
  await app.until(provision, 'o1', 'failed')
  vendor.down = undefined

  assert.match(
    await app.cli('workflows retry provision o1'),
    /create-account runs again with the same/,
  )

  await app.until(provision, 'o1', 'completed')
  assert.deepEqual(vendor.effects, ['charge', 'account'])
})

test('the command that `jobs retry` names runs a failed child job again', async () => {
  const vendor = new Vendor(/check/)
  const check = job({
    name: 'check',
    input: quick.input,
    retry: quick.retry,
    run: (context) => void vendor.apply('check')(context),
  })
  const claim = workflow({
    ...quick,
    name: 'claim',
    async run(w, id) {
      await w.step('reserve', vendor.apply('reserve'))
      await w.child('check', check, id)
    },
  })
  await using app = await startRepairs([claim], [check])
  await app.worker.workflows.start(claim, 'c1')
  await app.until(claim, 'c1', 'failed')
  vendor.down = undefined

  const [child] = (await app.worker.jobs.list(check)).items
  assert.match(await app.cli(`jobs retry check ${child?.id}`), /holdfast workflows retry/)
  assert.match(await app.cli('workflows retry claim c1'), /1 of 1 children/)

  await app.until(claim, 'c1', 'completed')
  assert.deepEqual(vendor.effects, ['reserve', 'check'])
})

test('a retry by ID accepts no risk, so it pays no run that was refunded or canceled', async () => {
  const vendor = new Vendor(/pay|quote/)
  const payout = workflow({
    ...quick,
    name: 'payout',
    async run(w) {
      try {
        await w.step('pay', vendor.apply('pay'))
      } catch (error) {
        await w.transaction('refund', () => void vendor.effects.push('refund'))
        throw error
      }
    },
  })
  const transfer = workflow({
    ...quick,
    name: 'transfer',
    async run(w) {
      await w.step('quote', vendor.apply('quote'), { retry: ['1h'] })
      await w.step('pay', vendor.apply('pay'), { pivot: true })
    },
  })
  await using app = await startRepairs([payout, transfer])
  const { workflows } = app.worker
  await workflows.start(payout, 'a')
  await workflows.start(transfer, 'b')
  await app.worker.settle({ timeout: '60s' })
  assert.equal(await workflows.cancel(transfer, 'b'), 'canceled')
  await app.until(transfer, 'b', 'compensated')
  vendor.down = undefined

  assert.match((await workflows.retry(payout, 'a')).reasons[0]?.reason ?? '', /--allow handled/)
  assert.match((await workflows.retry(transfer, 'b')).reasons[0]?.reason ?? '', /--allow canceled/)
  assert.match(await app.cli('workflows retry payout a'), /ran step 'refund' after 'pay'/)
  await app.worker.settle()
  assert.deepEqual(vendor.effects, ['refund'])

  assert.equal((await workflows.retry(transfer, 'b', { allow: ['canceled'] })).changed, 1)
  await app.until(transfer, 'b', 'completed')
})

test('no retry repeats a job, a step or a child job that has thrown in its only attempt', async () => {
  const transfers: string[] = []
  function transfer(name: string): never {
    transfers.push(name)
    throw new Error('504 Gateway Timeout')
  }
  const retry = { maxAttempts: 1 }
  const pay = job<string>({ name: 'pay', retry, run: ({ input }) => transfer(input) })
  const step = workflow({
    ...quick,
    name: 'step',
    run: (w) => w.step('pay', () => transfer('step'), { retry }),
  })
  const parent = workflow({ ...quick, name: 'parent', run: (w) => w.child('pay', pay, 'child') })
  await using app = await startRepairs([step, parent], [pay])
  const { jobs, workflows } = app.worker
  const { id } = await jobs.enqueue(pay, 'job')
  for (const each of [step, parent]) await workflows.start(each, 'p1')
  await app.worker.settle()

  const reports = [
    await jobs.retry('*', { error: '504' }),
    await jobs.retry('*', { errorCode: 'HF_OUTCOME_UNKNOWN' }),
    await jobs.retry(pay, id),
    await workflows.retry('*', { error: '504' }),
    await workflows.retry(step, 'p1'),
  ]
  for (const { changed, reasons } of reports) {
    assert.equal(changed, 0)
    assert.match(reasons[0]?.reason ?? '', /may have taken effect.*--allow duplicate/)
  }

  await app.cli(
    'jobs retry pay --all --error=504 --assume=succeeded --result=null --reason=paid --yes',
  )
  await app.cli('workflows retry step p1 --assume=succeeded --result=null --reason=paid')
  for (const each of [step, parent]) await app.until(each, 'p1', 'completed')
  assert.equal((await jobs.get(pay, id))?.status, 'completed')
  assert.deepEqual(transfers.toSorted(), ['child', 'job', 'step'])
})

test('a run that has used the result of an undone step needs that step to be repeated', async () => {
  const vendor = new Vendor(/reserve/)
  const holds: string[] = []
  let saved = ''
  const booking = workflow({
    ...quick,
    name: 'booking',
    async run(w) {
      const hold = await w.step(
        'hold',
        (context) => (holds.push(context.idempotencyKey), vendor.apply('hold')(context)),
        vendor.undo,
      )
      await w.transaction('save', () => void (saved = hold))
      await w.step('reserve', vendor.apply('reserve'), { compensate: false })
    },
  })
  await using app = await startRepairs([booking])
  await app.worker.workflows.start(booking, 'b1')
  await app.until(booking, 'b1', 'compensated')
  vendor.down = undefined
  const restart = 'workflows restart booking --all --error=503 --yes --allow=compensated'

  assert.match(await app.cli(restart), /skipped[^]*the result of 'hold' in step 'save'/)
  assert.equal(holds.length, 1)

  await app.cli(`${restart} --repeat=save --allow=duplicate --allow=handled`)
  await app.until(booking, 'b1', 'completed')
  assert.deepEqual([holds.length, saved], [2, holds[1]])
})
