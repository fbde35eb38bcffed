/** A client that lacks a member which Holdfast needs is refused, and its guard is not skipped. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from 'holdfast'
import { freshPostgresUrl } from '../../support/databases.ts'
import { clientNamed } from '../../support/own-clients/clients.ts'
import { transact } from '../../support/own-clients/transact.ts'

const url = await freshPostgresUrl()

/** The path from each library's transaction to a private member, which another version could rename. */
const MEMBERS = {
  TypeORM: 'queryRunner.driver.obtainMasterConnection',
  Knex: 'isCompleted',
  Sequelize: '_clearCls',
  'Drizzle over pg': 'dialect',
  Prisma: '_requestHandler.request',
  pg: 'connection.prependListener',
  'postgres.js': 'savepoint',
}

for (const [name, path] of Object.entries(MEMBERS))
  test(`${name} without \`${path}\` is refused before the callback`, async (t) => {
    const own = await clientNamed(name).open(url)
    t.after(() => own.close())
    const names = path.split('.')
    const last = names.pop() ?? ''
    const db = (work: (tx: unknown, client: object) => Promise<void>) =>
      own.begin(async (tx) => {
        const owner = names.reduce((each, key) => each[key], Object(tx))
        const original = owner[last]
        owner[last] = undefined
        await work(tx, own.db).finally(() => (owner[last] = original))
      })

    await assert.rejects(
      transact(db, () => assert.fail('it ran')),
      { code: 'HF_CONFIG_INVALID', detail: new RegExp(`has no \`[\\w.]*${last}\``) },
    )
  })

test('a wrapper that has only the `query` of a client is refused', () => {
  assert.throws(() => connect().in({ query: async () => ({ rows: [] }) }), {
    code: 'HF_CONFIG_INVALID',
    fix: /not a wrapper/,
  })
})
