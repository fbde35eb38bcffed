/** A distributed service and its migrations run on the embedded database, as ordinary tables. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { system } from 'holdfast/services'
import { startTestSystem } from 'holdfast-dev/testing'
import { bank, createBank, database } from './payments.ts'

test('a distributed service runs in the simulator', async (t) => {
  const app = await startTestSystem(system('shop', { services: [createBank()] }))
  t.after(() => app.stop())
  const as = (tenant: string) => app.client(bank, { principal: { id: 'ada', tenant } })

  await as('acme').pay({ id: 'p1' })
  await as('acme').pay({ id: 'p1' })
  await app.settle()

  assert.deepEqual([await as('acme').count({}), await as('other').count({})], [1, 0])
})

test('without the declaration, a migration cannot call the functions of Citus', async () => {
  const { '~distribution': _, ...plain } = database

  await assert.rejects(startTestSystem(system('shop', { services: [createBank(plain)] })), {
    message: /create_reference_table.*does not exist/,
  })
})
