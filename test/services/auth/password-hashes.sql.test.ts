/**
 * What the database keeps of an input with a password can be tested only with scrypt. The tests know
 * how each hash is computed, as an attacker would.
 */
import assert from 'node:assert/strict'
import { hash, scryptSync } from 'node:crypto'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { command, contract, edge, service, system } from 'holdfast/services'
import { z } from 'zod'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { IdempotencyKeyDeriver } from '../../../src/calls/client/derived-keys.ts'
import { ALL_FEATURES } from '../../support/all-features.ts'
import { engines } from '../../support/databases.ts'
import { noDatabase } from '../../support/manual-services.ts'
import { createDatabaseWithTables, createTestServer } from '../../support/test-server.ts'
import { holdfast } from '../../support/holdfast.ts'

const input = z.object({ email: z.string(), password: z.string().optional() })
const accounts = contract('accounts', {
  signUp: command({ input, idempotencyKey: ({ email }) => email }),
  invite: command({ input, idempotencyKey: 'from-caller' }),
})
const accountService = service(accounts, noDatabase, {
  handlers: { signUp: () => {}, invite: () => {} },
})
const declared = {
  service: accountService,
  system: system('passwords', { services: [accountService] }),
}
const onboarding = workflow(accounts, noDatabase, {
  name: 'onboarding',
  input,
  id: ({ email }) => email,
  run: async () => {},
})
const ada = { email: 'ada@example.com', password: 'winter731204' }

const slowHash = (text: string, salt: string): string =>
  scryptSync(text, salt, 32, { N: 2 ** 14, r: 8, p: 1 }).toString('hex')

for (const engine of engines) {
  test(`${engine.name}: the inbox has a slow hash of a password, and every instance compares it`, async (t) => {
    const database = await createDatabaseWithTables(engine, 'select 1')
    t.after(() => database.close())
    const signUp = async (body: object): Promise<number> => {
      const headers = { 'holdfast-deadline-ms': '60000' }
      const instance = createTestServer(database, declared)
      return (await instance.send({ path: '/accounts/signUp', headers, body })).status
    }

    assert.equal(await signUp(ada), 200)
    assert.equal(await signUp(ada), 200)
    assert.equal(await signUp({ ...ada, password: 'another' }), 422)
    assert.equal(await signUp({ email: ada.email }), 422)
    assert.equal(await signUp({ email: 'ben' }), 200)

    const { rows } = await database.query(
      `select encode(fingerprint, 'hex') as hex from hf.inbox
       order by id = hf.inbox_id('call:accounts.signUp', 'ben')`,
    )
    assert.deepEqual(rows, [
      { hex: slowHash(JSON.stringify(ada), `call:accounts.signUp\0${ada.email}\0`).slice(0, 32) },
      { hex: hash('sha256', 'call:accounts.signUp\0ben\0{"email":"ben"}').slice(0, 32) },
    ])
  })

  test(`${engine.name}: a run has a slow hash of an input with a password, and compares it`, async (t) => {
    const database = await createDatabaseWithTables(engine, 'select 1')
    t.after(() => database.close())
    await migrate(database, [{ number: 1, name: 'tables', sql: 'select 1' }], ALL_FEATURES)
    const start = async (account: z.infer<typeof input>): Promise<boolean> =>
      (await holdfast.in(database).workflows.start(onboarding, account)).isNew

    assert.deepEqual([await start(ada), await start(ada)], [true, false])
    await assert.rejects(start({ ...ada, password: 'another' }), { code: 'HF_WORKFLOW_CONFLICT' })
    await start({ email: 'ben' })

    const { rows } = await database.query(
      `select encode(decode(context->>'fingerprint', 'base64'), 'hex') as hex from hf.job order by run_id`,
    )
    assert.deepEqual(rows, [
      { hex: slowHash(JSON.stringify(ada), `onboarding\0${ada.email}\0`).slice(0, 32) },
      { hex: hash('sha256', 'onboarding\0ben\0{"email":"ben"}').slice(0, 32) },
    ])
  })
}

test('the key that a handler derives for a call with a password is a slow hash', () => {
  const { invite } = edge(accounts, { deadline: '1s', only: 'all' })

  const options = new IdempotencyKeyDeriver({ scope: 'job', id: '1' }).withKey(invite, ada, {})

  const text = JSON.stringify(['job', '1', `accounts.invite ${JSON.stringify(ada)}`, 1])
  assert.equal(options.idempotencyKey, slowHash(text, '1'))
})
