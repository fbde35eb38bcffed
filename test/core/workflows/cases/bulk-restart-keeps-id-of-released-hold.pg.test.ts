/**
 * A repair placed a second hold and kept the transaction that had saved the ID of the first, released one.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { quick, startRepairs, Vendor } from '../repair-rig.ts'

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
