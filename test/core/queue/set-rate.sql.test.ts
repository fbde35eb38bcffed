/**
 * Tests the rates that an application sets for single keys.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { KeyRate } from '../../../src/core/model/work-queue.ts'
import type { User } from '../../conformance/work-queue/driver.ts'
import { HOUR, keyed, MINUTE, SECOND, tenant, WorkRig } from '../../conformance/work-queue/rig.ts'
import { engines } from '../../support/databases.ts'
import { jobDriver, referTo } from '../jobs/driver.ts'
import { holdfast } from '../../support/holdfast.ts'

async function setRate(rig: WorkRig, rate: KeyRate | null, user?: User): Promise<void> {
  await holdfast.in(rig.db, { principal: user && { ...user } }).jobs.setRate(referTo(), 'a', rate)
  await rig.time.notify()
}

for (const engine of engines)
  suite(`setRate on ${engine.name}`, () => {
    const open = () =>
      WorkRig.open(engine, jobDriver(), { rate: { maxPerKey: 2, per: '1h' }, run: () => 'done' })

    test('a higher maximum or a shorter period applies at once, and only to its key', async () => {
      await using rig = await open()
      await rig.enqueue(keyed('a1 a2 a3 a4 a5 b1 b2 b3'))
      rig.assertStarted('a1 a2 b1 b2')
      await setRate(rig, { max: 3, per: '1h' })
      rig.assertStarted('a3')
      await setRate(rig, { max: 1, per: '10s' })
      for (const label of ['a4', 'a5']) {
        await rig.time.advance(9 * SECOND)
        rig.assertStarted('')
        await rig.time.advance(3 * SECOND)
        rig.assertStarted(label)
      }
    })

    test('a lower rate counts the earlier starts, and null restores the declared one', async () => {
      await using rig = await open()
      await rig.enqueue(keyed('a1'))
      await setRate(rig, { max: 1, per: '1d' })
      await rig.enqueue(keyed('a2 a3 a4 a5'))
      rig.assertStarted('a1')
      await rig.time.advance(2 * HOUR)
      rig.assertStarted('')
      await rig.time.advance(23 * HOUR)
      await rig.time.advance(2 * HOUR)
      rig.assertStarted('a2')
      await setRate(rig, null)
      rig.assertStarted('a3 a4')
    })

    test('a rollback changes nothing', async () => {
      await using rig = await open()
      await rig.enqueue(keyed('a1 a2 a3'))
      const changed = rig.db.transaction({ timeoutMs: MINUTE }, async (tx) => {
        await holdfast.in(tx).jobs.setRate(referTo(), 'a', { max: 9, per: '1s' })
        throw new Error('rollback')
      })
      await assert.rejects(changed, /rollback/)
      await rig.time.advance(5 * MINUTE)
      rig.assertStarted('a1 a2')
      await rig.time.advance(HOUR)
      rig.assertStarted('a3')
    })

    if (engine.isConcurrent)
      test('a worker does not spin on the turn that an open transaction has woken', async () => {
        await using rig = await open()
        await rig.enqueue(keyed('a1 a2 a3'))
        await rig.time.advance(59 * SECOND)
        await rig.whileOpen(
          (tx) => holdfast.in(tx).jobs.setRate(referTo(), 'a', { max: 3, per: '1h' }),
          () => rig.time.advance(2 * SECOND),
        )
        rig.assertStarted('a1 a2')
        await rig.time.advance(SECOND)
        rig.assertStarted('a3')
      })

    test('each tenant has its own rates, and users without one share theirs', async () => {
      await using rig = await open()
      await setRate(rig, { max: 1, per: '1h' }, tenant('slow', 'bob'))
      await setRate(rig, { max: 3, per: '1h' }, { id: 'bob' })
      for (const [user, started] of [
        [tenant('slow'), 'a1'],
        [tenant('other'), 'a1 a2'],
        [{ id: 'ada' }, 'a1 a2 a3'],
      ] as const) {
        await rig.enqueue(keyed('a1 a2 a3 a4'), user)
        rig.assertStarted(started)
      }
    })
  })
