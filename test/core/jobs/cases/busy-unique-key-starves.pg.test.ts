/** Transactions that joined one unique key kept its job locked. Here, time passes only while one of them is open. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SECOND, WorkRig } from '../../../conformance/work-queue/rig.ts'
import { postgres } from '../../../support/databases.ts'
import { jobDriver } from '../driver.ts'

for (const mode of ['ignore', 'replace', 'ignore-until-finished'] as const)
  test(`with '${mode}', a job starts although a transaction always has its key`, async () => {
    const driver = jobDriver(mode)
    await using rig = await WorkRig.open(postgres, driver, { retry: ['10m'] }, 0)
    const ids: string[] = []
    const hold = (label: string, meanwhile?: () => Promise<unknown>) =>
      rig.whileOpen(
        async (tx) => ids.push(...(await driver.enqueue(tx, [{ label, uniqueKey: 'k' }]))),
        async () => {
          await meanwhile?.()
          await rig.time.advance(SECOND, 2)
        },
      )
    await rig.enqueue([{ label: 'a', uniqueKey: 'k', delay: '1s' }])
    await rig.time.advance(2 * SECOND)

    // The first transaction makes the job ready, a claim skips it during the second, and the third seals it.
    await hold('b', () => rig.addWorker())
    await hold('b')
    await hold('c')
    rig.assertStarted('')
    assert.deepEqual(ids, Array(3).fill(rig.idOf('a')))
    await hold('d')
    const first = mode === 'replace' ? 'c' : 'a'
    rig.assertStarted(first)
    await rig.assertItem('a', 'running')
    assert.equal(ids[3] === ids[0], mode === 'ignore-until-finished')
    if (mode === 'ignore-until-finished') return

    // A replaced job that fails must also make way for its follower.
    await hold('e', () => rig.end(first, mode === 'replace' ? new Error('broken') : 'done'))
    await hold('f')
    rig.assertStarted('')
    await hold('g')
    rig.assertStarted(mode === 'replace' ? 'f' : 'd')
  })
