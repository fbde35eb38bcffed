/**
 * The ID of a run accepted every risk, so a "Try again" button paid runs that were refunded or canceled.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { quick, startRepairs, Vendor } from '../repair-rig.ts'

test('an ID accepts no risk', async () => {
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
