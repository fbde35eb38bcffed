/**
 * Tests what an authorization rule can read, and which of its results allow a request.
 */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { test } from 'node:test'
import { contract, query, service } from 'holdfast/services'
import { apiKey } from 'holdfast/auth'
import { kysely } from 'holdfast/kysely'
import { z } from 'zod'
import { nodeTimers } from '../../../src/core/base/world/node.ts'
import { ConnectionShare } from '../../../src/core/db/connection-share.ts'
import { manualDatabase, noDatabase } from '../../support/manual-services.ts'
import { ManualWorld } from '../../support/manual-world.ts'
import { bearer, startHarness } from './harness.ts'

const notes = contract(
  'notes',
  { open: query({ input: z.object({}), output: z.string(), http: { route: 'GET /open' } }) },
  { principal: z.object({ id: z.string(), tenant: z.string() }) },
)
const authenticate = apiKey({ toPrincipal: ({ credential: tenant }) => ({ id: 'ada', tenant }) })
const handlers = { open: () => 'opened' }

test("a rule's db is the service's SQL client", async (t) => {
  const world = new ManualWorld()
  const database = await manualDatabase(world, `create table member as select 'acme' as tenant`)
  t.after(async () => database.close())
  const own = service(
    notes,
    kysely<{ member: { tenant: string } }>({ migrations: noDatabase.migrations }),
    {
      authenticate,
      authorize: {
        open: async ({ db, principal }) =>
          (await db.selectFrom('member').selectAll().executeTakeFirst())?.tenant ===
          principal.tenant,
      },
      handlers,
    },
  )
  const { send } = await startHarness(world, [own], { database })

  assert.equal((await send('GET /open', bearer('acme'))).status, 200)
  assert.equal((await send('GET /open', bearer('evil'))).status, 403)
})

test("a rule reads only the rows of its principal's tenant", async (t) => {
  const world = new ManualWorld()
  const tables = await readFile(new URL('./notes/0001_notes.sql', import.meta.url), 'utf8')
  const database = await manualDatabase(world, tables)
  t.after(async () => database.close())
  // A database that an earlier test has used has a new schema, without the default privileges.
  await database.query('grant usage on schema public to notes_tenant')
  await database.query(`insert into note values ('n1', 'ada', 'acme')`)
  const own = service(notes, noDatabase, {
    authenticate,
    authorize: {
      open: async ({ db, principal }) =>
        (await db.query('select from note where author = $1', [principal.id])).rowCount > 0,
    },
    tenancy: { role: 'notes_tenant' },
    handlers,
  })
  const { send } = await startHarness(world, [own], { database })

  assert.equal((await send('GET /open', bearer('acme'))).status, 200)
  assert.equal((await send('GET /open', bearer('evil'))).status, 403)
})

test('a rule that returns anything but true denies the request', async () => {
  for (const verdict of [true, false, undefined, 1, 'false', [], { rows: [] }]) {
    // A rule that is written in JavaScript, or that returns `any`, can return these.
    const authorize = { open: () => verdict as boolean }
    const own = service(notes, noDatabase, { authenticate, authorize, handlers })
    const { send } = await startHarness(new ManualWorld(), [own])

    const { status } = await send('GET /open', bearer('acme'))

    assert.equal(status, verdict === true ? 200 : 403, JSON.stringify(verdict))
  }
})

test('a rule that gets no connection is reported as overload, not as a bug', async () => {
  const share = new ConnectionShare(2, nodeTimers)
  const claim = { operation: 'notes.open', account: 'acme' }
  // It keeps taking connections until the tenant's part of the pool is used up.
  const open = async (): Promise<boolean> => Promise.resolve(share.enter(claim, 0)).then(open)
  const own = service(notes, noDatabase, { authenticate, authorize: { open }, handlers })
  const { send } = await startHarness(new ManualWorld(), [own])

  assert.equal((await send('GET /open', bearer('acme'))).status, 503)
})
