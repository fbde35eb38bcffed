/** Tests that a follower applies each event of the history and each later one once, in order. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SqlExecutor } from 'holdfast'
import { follow } from 'holdfast/event-sourcing'
import { engines } from '../../../support/databases.ts'
import { byLevel } from '../../../support/level.ts'
import { account, bank, createFollower, deposit, open, toBank } from './accounts.ts'
import { StreamRig } from './rig.ts'

const append = (rig: StreamRig, id: string, length: number, sender = {}) =>
  rig.run(
    ({ streams }) =>
      streams.append(
        account,
        id,
        Array.from({ length }, () => deposit(id)),
        { expectedVersion: 'any' },
      ),
    sender,
  )

async function assertSeenOnce(rig: StreamRig, filter = 'true'): Promise<void> {
  await rig.settle()
  assert.deepEqual(
    await rig.column(
      'reports',
      `select concat(tenant, account, version, payload) from seen order by tenant collate "C", account collate "C", place`,
    ),
    await rig.column(
      'bank',
      `select concat(tenant, stream_id, version, payload) from hf.stream_event where ${filter} order by tenant, stream_id, version`,
    ),
  )
}

for (const engine of engines) {
  test(`${engine.name}: a follower that is deployed first waits for the owner, and takes over under load`, async () => {
    await using rig = await StreamRig.open(engine, { hasTenancy: true })
    const senders = [{ tenant: 'acme' }, { tenant: `ü:${'𠮷'.repeat(253)}` }]
    for (const sender of senders) {
      await append(rig, 'a', 210, sender)
      await append(rig, 'b', byLevel({ push: 10, full: 210 }), sender)
    }
    const release = { hasTenancy: true, follower: createFollower() }

    await rig.deploy('reports', release)
    await rig.waitFor('reports', `select last_error = 'HF_STREAM_NOT_SUBSCRIBED' from hf.follower`)
    assert.deepEqual(await rig.column('reports', 'select 1 from seen'), [])
    await rig.deploy('bank', release)
    for (let round = 0; round < byLevel({ push: 5, full: 10 }); round += 1) {
      const load = senders.flatMap((sender) =>
        ['a', 'b', `new${round}`].map((id) => append(rig, id, 2, sender)),
      )
      await Promise.all([...load, round === 3 ? rig.deploy('reports', release) : undefined])
    }

    await assertSeenOnce(rig)
    const [progress] = (await rig.host('reports').inspect()).database?.followers ?? []
    assert.deepEqual([progress?.isComplete, progress?.lastError], [true, null])
  })

  test(`${engine.name}: a follower with tenancy applies the history and later events as each event's tenant`, async () => {
    const seen = new Set<unknown>()
    const options = { history: toBank.history, events: account.events }
    const follower = follow<(typeof account.events)[number], SqlExecutor>(
      'seen',
      options,
      async ({ tx, event }) => {
        const text = `select concat_ws(' ', $1::text, current_user, current_setting('holdfast.tenant', true)) as line`
        seen.add((await tx.query(text, [event.streamId])).rows[0]?.['line'])
      },
    )
    const release = { hasTenancy: true, hasFollowerTenancy: true, follower }
    await using rig = await StreamRig.open(engine, { hasTenancy: true })
    for (const tenant of ['acme', 'zenith']) await append(rig, `old-${tenant}`, 1, { tenant })

    await rig.deploy('bank', release)
    await rig.deploy('reports', release)
    await rig.settle()
    await append(rig, 'new-acme', 1, { tenant: 'acme' })
    await rig.settle()

    assert.deepEqual(
      [...seen],
      [
        'old-acme stream_tenant acme',
        'old-zenith stream_tenant zenith',
        'new-acme stream_tenant acme',
      ],
    )
  })

  test(`${engine.name}: reissued-versions-are-reported: a follower reports an owner that issues a version again`, async () => {
    const release = { follower: createFollower() }
    await using rig = await StreamRig.open(engine, release)
    await rig.deploy('reports', release)
    const isReported = (): boolean =>
      rig.telemetry.some((each) => each.type === 'error' && each.code === 'HF_DB_RESTORED')
    await append(rig, 'a', 2)
    await assertSeenOnce(rig)
    assert.equal(isReported(), false)

    await rig.column('bank', 'delete from hf.stream_event where version = 2')
    await rig.column('bank', 'update hf.stream set version = 1')
    await append(rig, 'a', 1)
    await rig.settle()

    assert.equal(isReported(), true)
  })

  test(`${engine.name}: lost messages are read from the owner at the next event or the next scan`, async () => {
    const options = { events: [bank.deposited] }
    const release = { follower: createFollower(options) }
    await using rig = await StreamRig.open(engine, release)
    await rig.deploy('reports', release)
    await rig.settle()
    rig.isLosingEvents = true
    const large = [1, 2, 3].map(() => open('a', 'x'.repeat(900_000)))
    await rig.run(({ streams }) => streams.append(account, 'a', large, { expectedVersion: 0 }))
    await append(rig, 'a', 250)
    await append(rig, 'b', 2)
    await rig.settle()
    rig.isLosingEvents = false

    await append(rig, 'a', 1)
    await assertSeenOnce(rig, `type = 'deposited' and stream_id = 'a'`)
    await rig.deploy('reports', { follower: createFollower({ ...options, scan: 2 }) })
    await rig.waitFor('reports', 'select scan = 2 from hf.follower')
    await assertSeenOnce(rig, `type = 'deposited'`)
    await assert.rejects(rig.send('history', { types: ['opened'] }, { caller: 'reports' }), {
      code: 'HF_STREAM_NOT_SUBSCRIBED',
    })
  })
}
