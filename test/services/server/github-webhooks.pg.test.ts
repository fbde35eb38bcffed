/**
 * Tests that a webhook of GitHub takes effect once, although its delivery ID is not signed.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { withPrepare } from 'holdfast'
import { command, contract, service } from 'holdfast/services'
import { z } from 'zod'
import { createHmac } from 'node:crypto'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { type DatabaseEngine, engines } from '../../support/databases.ts'
import { noDatabase } from '../../support/manual-services.ts'
import { ManualWorld } from '../../support/manual-world.ts'
import { startHarness } from '../auth/harness.ts'

const SECRET = 'a-secret-of-sixteen-bytes'
const SCOPE = 'call:builds.push:public:webhook:'

const webhook = { scheme: 'github' } as const
const Push = z.object({ commit: z.string() })
const builds = contract('builds', {
  push: command({
    input: Push,
    idempotencyKey: 'from-caller',
    http: { route: 'POST /push', webhook },
  }),
  byHeader: command({
    input: Push.extend({ delivery: z.string() }),
    idempotencyKey: ({ delivery }) => delivery,
    http: { route: 'POST /by-header', webhook, headers: { delivery: 'X-GitHub-Delivery' } },
  }),
})

async function start(t: TestContext, engine: DatabaseEngine) {
  const world = new ManualWorld()
  const pool = await engine.fresh()
  t.after(async () => pool[Symbol.asyncDispose]())
  const database = openDatabase(pool, world)
  await migrate(database, [])
  const built: string[] = []
  const buildService = service(builds, noDatabase, {
    authorize: { push: 'anyone', byHeader: 'anyone' },
    handlers: {
      push: withPrepare(
        async ({ input }) => built.push(input.commit),
        () => {},
      ),
      byHeader: ({ input }) => void built.push(input.commit),
    },
  })
  const environment = {
    HOLDFAST_WEBHOOK_SECRET_BUILDS_PUSH: SECRET,
    HOLDFAST_WEBHOOK_SECRET_BUILDS_BY_HEADER: SECRET,
  }
  const { send } = await startHarness(world, [buildService], { database, environment })
  const deliver = async (id: string, commit: string, route = 'POST /push'): Promise<void> => {
    const body = { commit }
    const signature = createHmac('sha256', SECRET).update(JSON.stringify(body)).digest('hex')
    const headers = { 'x-github-delivery': id, 'x-hub-signature-256': `sha256=${signature}` }
    const { status, text } = await send(route, headers, { body })
    assert.equal(status, 200, text)
  }
  return { database, built, deliver }
}

for (const engine of engines) {
  for (const route of ['POST /push', 'POST /by-header'])
    test(`${engine.name}: ${route} handles a signed body once, whatever its delivery ID`, async (t) => {
      const { built, deliver } = await start(t, engine)

      await deliver('d1', 'a', route)
      await deliver('d2', 'a', route)
      await deliver('d3', 'b', route)

      assert.deepEqual(built, ['a', 'b'])
    })

  test(`${engine.name}: this version and 0.4 recognize each other's deliveries`, async (t) => {
    const { database, built, deliver } = await start(t, engine)
    await database.query(
      `insert into hf.inbox (id, kind, status, response)
       values (hf.inbox_id($1, 'old'), hf.inbox_kind('call:builds.push:webhook'), 200, 'null')`,
      [SCOPE],
    )

    await deliver('old', 'a')
    await deliver('new', 'b')

    assert.deepEqual(built, ['b'])
    const select = `select from hf.inbox where id = hf.inbox_id($1, 'new')`
    assert.equal((await database.query(select, [SCOPE])).rowCount, 1)
  })
}
