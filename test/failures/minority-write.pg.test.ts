/**
 * A4: a primary that is cut off from its standby acknowledges a write, which the failover then loses.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Durability } from '../../src/core/model/executor.ts'
import { serve } from 'holdfast/services'
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import { eventually } from '../support/eventually.ts'
import { queryOnce, startCluster } from '../support/postgres-cluster.ts'
import { setStandbyNames, untilReplicating } from '../support/replication.ts'
import { callVault, readReadiness } from '../support/vault/client.ts'
import { createVault } from '../support/vault/vault.ts'

const ONLY_VAULT = {
  PORT: '0',
  HOLDFAST_INTERNAL_HOST: '127.0.0.1',
  HOLDFAST_SERVICES: 'vault',
  HOLDFAST_ACCESS: 'audit',
}

const start = (durability: Durability, environment: Record<string, string>) =>
  serve(createVault(durability), { environment: { ...ONLY_VAULT, ...environment } })

/**
 * The standby is lost, and the primary stops requiring it, as Patroni does without
 * `synchronous_mode_strict`. Then the primary fails too, and the standby is promoted.
 */
async function writeAlone(durability: Durability) {
  await using cluster = await startCluster()
  const { primary, standby } = cluster
  await untilReplicating(primary.url)
  const running = await start(durability, { DATABASE_URL_VAULT: primary.url })
  await using stack = new AsyncDisposableStack()
  stack.defer(() => running.drain())
  const origin = running.services[0]?.origin ?? ''
  const call = (operation: string, id: string) => callVault(origin, operation, id)
  await eventually(async () => (await call('store', 'before')).ok, 'the first write succeeds')

  await standby.crash()
  await setStandbyNames(primary.url, '')
  const write = await call('store', 'alone')
  await eventually(async () => (await call('has', 'before')).body === 'true', 'a read succeeds')
  const readiness = await readReadiness(origin)
  await primary.crash()
  await standby.start()
  await standby.promote()

  const rows = await queryOnce<{ id: string }>(standby.url, 'select id from item')
  return { write, readiness, survivors: rows.map(({ id }) => id) }
}

test('without the declaration, a primary on its own acknowledges a write that is then lost', async () => {
  const { write, survivors } = await writeAlone('server')

  assert.equal(write.ok, true)
  assert.deepEqual(survivors, ['before'])
})

test('with quorum durability, it rejects the write and keeps serving reads', async () => {
  const { write, readiness, survivors } = await writeAlone('quorum')

  assert.equal(write.ok, false)
  assert.match(write.body, /HF_DB_(NO_QUORUM|COMMIT_UNKNOWN)/)
  assert.match(readiness, /"writes":"down"/)
  assert.deepEqual(survivors, ['before'])
})

test('a service that needs a quorum does not start on a server without one', async () => {
  await using cluster = await startCluster()
  const { url } = cluster.primary
  await setStandbyNames(url, '')

  await assert.rejects(start('quorum', { DATABASE_URL_VAULT: url }), (error) =>
    isHoldfastError(error, 'HF_DB_NO_QUORUM'),
  )
  assert.deepEqual(await queryOnce(url, `select from pg_namespace where nspname = 'hf'`), [])
})
