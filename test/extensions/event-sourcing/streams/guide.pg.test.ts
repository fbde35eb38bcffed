/** Tests what the event sourcing documentation tells operators: erasing a person, and looking at a stream. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { test } from 'node:test'
import { postgres } from '../../../support/databases.ts'
import { runOnHost } from '../../../support/operations.ts'
import { open, account } from './accounts.ts'
import { StreamRig } from './rig.ts'

const guide = readFileSync('docs/services/reference/experimental.md', 'utf8')

/** Imports the reference's code, with this folder's stream and batches of two. */
async function importRecipe() {
  const source = (/\/\/ file: customers\.ts\n([^]*?)```/.exec(guide)?.[1] ?? assert.fail())
    .replace('./account.ts', import.meta.resolve('./accounts.ts'))
    .replace('BATCH_SIZE = 100', 'BATCH_SIZE = 2')
  return import(`data:text/javascript,${encodeURIComponent(stripTypeScriptTypes(source))}`)
}

test("the guide's erasure reaches every stream of one person, and no other", async () => {
  const { linkAccount, forgetCustomer } = await importRecipe()
  await using rig = await StreamRig.open(postgres)
  for (const table of guide.match(/^create table customer.*/gm) ?? [])
    await rig.column('bank', table)
  const create = (name: string, id: string) =>
    rig.run(async ({ tx, streams }) => {
      if (!(await linkAccount(tx, name, id))) return false
      await streams.append(account, id, open(id, name), { expectedVersion: 0 })
      return true
    })
  const forget = () => rig.run(({ tx, streams }) => forgetCustomer(tx, streams, 'ada'))
  for (const id of ['a', 'b', 'c']) await create('ada', id)
  await create('bob', 'd')

  assert.equal(await forget(), false)
  assert.equal(await create('ada', 'late'), false)
  assert.equal(await forget(), true)

  const names = `select payload ->> 'name' from hf.stream_event where version = 1 order by stream_id`
  assert.deepEqual(await rig.column('bank', names), [null, null, null, 'bob'])
})

test('a read-only token receives no IDs, payloads or states', async () => {
  await using rig = await StreamRig.open(postgres)
  await rig.run(({ streams }) =>
    streams.append(account, 'a', open('a', 'Ada'), { expectedVersion: 0 }),
  )
  const host = rig.host('bank')
  const address = { stream: 'account', id: 'a' }
  const reader = { canWrite: false }

  for (const name of ['streams.events', 'streams.state'] as const) {
    assert.match(JSON.stringify(await runOnHost(host, name, address)), /Ada/)
    assert.doesNotMatch(JSON.stringify(await runOnHost(host, name, address, reader)), /Ada/)
  }
  await assert.rejects(runOnHost(host, 'streams.list', { stream: 'account' }, reader), {
    code: 'HF_USAGE',
  })
})
