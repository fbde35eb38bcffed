/** Tests appends in handlers that use savepoints of their own, or recover from a failed statement. */
import assert from 'node:assert/strict'
import { AsyncResource } from 'node:async_hooks'
import { test } from 'node:test'
import { postgres } from '../../../support/databases.ts'
import { account, createFollower, deposit, forget, open } from './accounts.ts'
import { StreamRig } from './rig.ts'

const ANY = { expectedVersion: 'any' } as const

/** The fifth event is written at once, for its snapshot. The first waits for the commit. */
const LENGTHS = [1, 5]

const deposits = (id: string, length: number) => Array.from({ length }, () => deposit(id))

for (const sender of [{}, { tenant: 'acme' }]) {
  const hasTenancy = 'tenant' in sender
  const label = hasTenancy ? 'with tenancy' : 'without tenancy'

  test(`${label}: an append is committed if and only if no rollback has undone it`, async (t) => {
    await using rig = await StreamRig.open(postgres, { hasTenancy, follower: createFollower() })
    const stored = (id: string) =>
      rig.column(
        'bank',
        `select count(*)::int from hf.stream_event where stream_id = '${id}'
         union all select count(*)::int from hf.outbox where key = '${hasTenancy ? '@acme/' : ''}${id}'`,
      )

    await t.test('a business error after a failed statement is returned', async () => {
      for (const length of LENGTHS) {
        const refused = rig.run(async ({ tx, streams }) => {
          await streams.append(account, 'a', deposits('a', length), ANY)
          await tx.query('select 1 / 0').catch(() => undefined)
          return 'refuse'
        }, sender)
        await assert.rejects(refused, { status: 422 })
      }
      assert.deepEqual(await stored('a'), [0, 0])
    })

    await t.test('a rollback that undoes an append fails the transaction', async () => {
      for (const length of LENGTHS) {
        const undone = rig.run(async ({ tx, streams }) => {
          await tx.query('savepoint own')
          await streams.append(account, 'b', deposits('b', length), ANY)
          await tx.query('select 1 / 0').catch(() => tx.query('rollback to own'))
        }, sender)
        await assert.rejects(undone, { status: 500 })
      }
      assert.deepEqual(await stored('b'), [0, 0])
    })

    await t.test('appends before and after a savepoint survive a rollback to it', async () => {
      await rig.run(async ({ tx, streams }) => {
        await streams.append(account, 'c', deposit('c'), ANY)
        await tx.query('savepoint own')
        await streams.read(account, 'other')
        await tx.query('select 1 / 0').catch(() => tx.query('rollback to savepoint own'))
        await streams.append(account, 'c', deposit('c'), { expectedVersion: 1 })
        await tx.query('release savepoint own')
      }, sender)
      assert.deepEqual(await stored('c'), [2, 2])
    })
  })
}

test('a stream is locked again after a rollback has released its lock', async () => {
  await using rig = await StreamRig.open(postgres)
  await rig.run(({ streams }) => streams.append(account, 'a', open('a', 'Ada'), ANY))
  const erase = AsyncResource.bind(() =>
    rig.run(({ streams }) => streams.erase(account, 'a', forget('a'))),
  )
  const findUnlocked = AsyncResource.bind(() =>
    rig.column('bank', 'select stream_id from hf.stream for update skip locked'),
  )

  const result = await rig.run(async ({ tx, streams }) => {
    await tx.query('savepoint own')
    await streams.load(account, 'a')
    await tx.query('rollback to savepoint own')
    await erase()
    const { version: expectedVersion } = await streams.load(account, 'a')
    const unlocked = await findUnlocked()
    return { unlocked, ...(await streams.append(account, 'a', deposit('a'), { expectedVersion })) }
  })

  assert.deepEqual(result, { unlocked: [], version: 3 })
})
