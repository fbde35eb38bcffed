/**
 * A1: two processes both believe that they lead, and both write.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { expire, grant, grantPlain } from '../support/leaders/grant.ts'
import { startCandidate, write } from '../support/leaders/rig.ts'
import { queryOnce, startCluster } from '../support/postgres-cluster.ts'

/** Expires a lease early, as a jump of the database's clock does. Returns who then paid. */
async function payFromTwoLeaders({ isFenced }: { readonly isFenced: boolean }): Promise<string[]> {
  const database = await freshPostgresUrl()
  await write(database, undefined, 'create table payout (leader text)')
  await using first = await startCandidate({ database, ttl: '10m' })
  await first.term(1)
  await expire(database)
  await using second = await startCandidate({ database, ttl: '10m' })
  await second.term(1)

  await Promise.allSettled(
    Object.entries({ first, second }).flatMap(([name, { terms }]) =>
      terms
        .filter(({ signal }) => !signal.aborted)
        .map(({ lease }) =>
          write(database, isFenced ? lease : undefined, `insert into payout values ('${name}')`),
        ),
    ),
  )
  const rows = await queryOnce<{ leader: string }>(database, 'select leader from payout order by 1')
  return rows.map(({ leader }) => leader)
}

test('with only a lease, both leaders pay', async () => {
  assert.deepEqual(await payFromTwoLeaders({ isFenced: false }), ['first', 'second'])
})

test('with the fence, only the current leader pays', async () => {
  assert.deepEqual(await payFromTwoLeaders({ isFenced: true }), ['second'])
})

test('a standby that missed a grant does not issue its token again after a failover', async () => {
  await using cluster = await startCluster()
  const { primary, standby } = cluster
  await grant(primary.url, 'a')
  await expire(primary.url)
  await queryOnce(primary.url, `alter system set synchronous_standby_names = ''`)
  await queryOnce(primary.url, 'select pg_reload_conf()')
  await standby.crash()
  const missed = await grant(primary.url, 'b')
  const missedPlain = await grantPlain(primary.url, 'b')
  await primary.crash()
  await standby.start()
  await standby.promote()
  await eventually(
    async () => (await queryOnce(standby.url, 'select 1 where not pg_is_in_recovery()')).length > 0,
    'the standby accepts writes',
  )

  const next = await grant(standby.url, 'c')

  assert.ok(next.token > missed.token)
  assert.ok((await grantPlain(standby.url, 'c')) > missedPlain)
  await assert.rejects(write(standby.url, missed, 'select 1'), { code: 'HF_LEASE_LOST' })
})

test('a lease and its token survive a crash of the database', async () => {
  await using cluster = await startCluster()
  const { primary } = cluster
  const before = await grant(primary.url, 'a')

  await primary.crash()
  await primary.start()

  // The fence accepts only the token that is stored.
  await write(primary.url, before, 'select 1')
  await expire(primary.url)
  // A restart can be a restored disk snapshot, so the next token jumps (ADR 0052).
  assert.ok((await grant(primary.url, 'b')).token > before.token)
})
