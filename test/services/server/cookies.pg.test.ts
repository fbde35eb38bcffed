/**
 * Tests that a command's cookies reach only the client whose request has committed.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { command, contract, service } from 'holdfast/services'
import { z } from 'zod'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { type DatabaseEngine, engines } from '../../support/databases.ts'
import { noDatabase } from '../../support/manual-services.ts'
import { ManualWorld } from '../../support/manual-world.ts'
import { startHarness } from '../auth/harness.ts'

const SESSION = 'session=secret; Path=/; HttpOnly; Secure; SameSite=Lax'
const CLEARED = 'invitation=; Path=/; HttpOnly; Secure; SameSite=Lax; Max-Age=0'

const accounts = contract('accounts', {
  signUp: command({
    input: z.object({ name: z.string() }),
    refuses: { banned: z.null() },
    idempotencyKey: 'optional',
    http: { route: 'POST /accounts' },
  }),
})

const accountService = service(accounts, noDatabase, {
  authorize: { signUp: 'anyone' },
  handlers: {
    signUp: async ({ tx, input: { name }, refuse, response }) => {
      response.setHeader('Location', `/accounts/${name}`)
      response.setCookie('session', 'secret')
      response.clearCookie('invitation')
      await tx.query('insert into account values ($1)', [name])
      return name === 'mallory' ? refuse.banned(null) : undefined
    },
  },
})

async function start(t: TestContext, engine: DatabaseEngine) {
  const world = new ManualWorld()
  const pool = await engine.fresh()
  t.after(async () => pool[Symbol.asyncDispose]())
  const database = openDatabase(pool, world)
  const sql = 'create table account (name text unique deferrable initially deferred)'
  await migrate(database, [{ number: 1, name: 'tables', sql }])
  const { send } = await startHarness(world, [accountService], { database })
  const signUp = (name: string, key?: string): ReturnType<typeof send> =>
    send('POST /accounts', key === undefined ? {} : { 'idempotency-key': key }, { body: { name } })
  return { database, signUp }
}

for (const engine of engines) {
  test(`${engine.name}: a cookie is neither stored nor replayed, but its removal is`, async (t) => {
    const { database, signUp } = await start(t, engine)

    const [first, repeat] = [await signUp('ada', 'k'), await signUp('ada', 'k')]

    assert.deepEqual([first.cookies, repeat.cookies], [[SESSION, CLEARED], [CLEARED]])
    assert.equal(repeat.headers['location'], '/accounts/ada')
    const { rows } = await database.query('select response from hf.inbox')
    assert.doesNotMatch(JSON.stringify(rows), /secret/)
  })

  test(`${engine.name}: a cookie that 0.4 has stored is not replayed`, async (t) => {
    const { database, signUp } = await start(t, engine)
    await signUp('ada', 'k')
    const head = JSON.stringify({ status: 200, headers: {}, cookies: [SESSION] })
    await database.query('update hf.inbox set response = $1', [`null\nnull\n${head}`])

    const { status, cookies } = await signUp('ada', 'k')

    assert.deepEqual([status, cookies], [200, []])
  })

  test(`${engine.name}: a failed commit sends none of the handler's headers and cookies`, async (t) => {
    const { signUp } = await start(t, engine)
    await signUp('ada')

    for (const key of [undefined, 'k']) {
      const { status, headers, cookies } = await signUp('ada', key)
      assert.deepEqual([status >= 400, headers['location'], cookies], [true, undefined, []])
    }
  })

  test(`${engine.name}: a business error discards the cookies together with the writes`, async (t) => {
    const { signUp } = await start(t, engine)

    for (const key of [undefined, 'k']) {
      const { status, cookies } = await signUp('mallory', key)
      assert.deepEqual([status, cookies], [422, [CLEARED]])
    }
  })
}
