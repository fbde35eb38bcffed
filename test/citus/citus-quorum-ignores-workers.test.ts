/** A quorum is verified only on the coordinator, so it would not cover the rows on a worker. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, service, sql } from 'holdfast/services'
import { distributed } from 'holdfast/citus'
import { startCitus } from '../support/citus-cluster.ts'
import { start, writeMigrations } from '../support/citus-services.ts'

test('a distributed service with a quorum does not start, and migrates nothing', async () => {
  await using citus = await startCitus()
  const migrations = writeMigrations(`
    create table payment (tenant text, id text);
    select create_distributed_table('payment', 'tenant')`)
  const database = distributed(sql({ migrations, durability: 'quorum' }))
  const bank = service(contract('bank', {}), database, { handlers: {} })

  await assert.rejects(start(bank, citus.coordinator.url), {
    code: 'HF_CONFIG_INVALID',
    message: /Citus.*quorum/,
  })
  assert.deepEqual(await citus.query("select to_regclass('payment')"), [{ to_regclass: null }])
})
