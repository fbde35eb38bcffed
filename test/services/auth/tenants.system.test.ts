/**
 * Tests principals and tenants in workflows, schedules, leaders and brokers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodePrincipal } from '../../../src/core/runtime/principal.ts'
import { qualifyId, unqualifyId } from '../../../src/core/runtime/tenant-id.ts'
import { RedisServer } from '../../support/redis-server.ts'
import { order, startTenants } from './tenants-system.ts'
import { holdfast } from '../../support/holdfast.ts'
import { eventually } from '../../support/eventually.ts'

type Shop = Awaited<ReturnType<typeof startTenants>>

const start = async (shop: Shop, user: string | undefined, id = 'o1') =>
  shop.as(user, ({ workflows }) => workflows.start(order, { id }))

const untilStatus = async ({ db }: Shop, tenant: string, status: string) => {
  const workflows = holdfast.in(db, { principal: { id: 'ada', tenant } }).workflows
  await eventually(async () => (await workflows.get(order, 'o1'))?.status === status)
}

test('tenant-ids-never-collide: no two pairs of a tenant and an ID are stored alike', () => {
  const texts = ['a', 'b', '@', '/', '%', '%2F', 'a/b', '@a', '@a/b', '@/a', 'a%2Fb', '/b', 'a/']
  const pairs = [undefined, ...texts].flatMap((tenant) =>
    texts.map((id) => ({ id, stored: qualifyId(tenant, id) })),
  )

  assert.equal(new Set(pairs.map(({ stored }) => stored)).size, pairs.length)
  for (const { id, stored } of pairs) assert.equal(unqualifyId(stored), id)
})

test("a workflow's steps, calls, compensations and events run for the user who started it", async () => {
  await using shop = await startTenants()
  await start(shop, 'ada@acme')
  await shop.until('reserve o1 as ada@acme', 'stock got o1 as ada@acme', 'mail got o1 as anonymous')

  await shop.decide('ben@acme', { id: 'o1', isApproved: false })
  await untilStatus(shop, 'acme', 'compensated')

  // `release` runs only if it finds the key of `reserve`, so both had the same scope.
  const lines = ['note [acme o1]', 'report', 'release o1', 'undo note', 'compensated']
  await shop.until(...lines.map((line) => `${line} as ada@acme`))
  const { rows } = await shop.db.query<{ text: string; principal: unknown }>(
    `select job::text as text, context->'principal' as principal from hf.job`,
  )
  assert.deepEqual(
    rows.map(({ principal }) => principal),
    [{ id: 'ada', tenant: 'acme' }],
  )
  for (const part of shop.tokens.flatMap((token) => token.split('.')))
    assert.ok(!rows[0]?.text.includes(part))
})

test("runs-are-scoped-to-tenant, tenantless-work-names-no-tenant: a user cannot read, await, cancel, inform or occupy another tenant's run", async () => {
  await using shop = await startTenants()
  await start(shop, 'ada@acme')

  for (const user of ['eve@evil', 'eve', undefined]) {
    for (const id of ['o1', '@acme/o1']) {
      const found: unknown[] = []
      await shop.send(user, {
        prepare: async (workflows) =>
          found.push(await workflows.get(order, id), await workflows.wait(order, id)),
        run: async ({ workflows }) =>
          found.push(await workflows.get(order, id), await workflows.cancel(order, id)),
      })
      assert.deepEqual(found, [undefined, undefined, undefined, 'not-found'])
    }
  }
  await start(shop, 'eve')
  await shop.decide('eve@evil', { id: 'o1', tenant: 'acme', isApproved: false })
  await shop.decide(undefined, { id: '@acme/o1', isApproved: false })
  const signaled = `select run_id as id from hf.job where id in (select run from hf.workflow_event) order by 1`
  await eventually(async () => (await shop.db.query(signaled)).rowCount === 2)
  assert.deepEqual((await shop.db.query(signaled)).rows, [{ id: '@/@acme/o1' }, { id: '@evil/o1' }])
  assert.deepEqual(await start(shop, 'eve@evil'), { id: 'o1', isNew: true })
  await untilStatus(shop, 'evil', 'compensated')
  await shop.until('note [evil o1] as eve@evil')

  // An event without a principal, such as one from a webhook, names the tenant itself.
  await shop.decide(undefined, { id: 'o1', tenant: 'acme', isApproved: true })
  await untilStatus(shop, 'acme', 'completed')
  let status: string | undefined
  await shop.send('ada@acme', {
    prepare: async (workflows) => (status = (await workflows.wait(order, 'o1'))?.status),
  })
  assert.equal(status, 'completed')
  assert.equal(
    await shop.as('ada@acme', ({ workflows }) => workflows.cancel(order, 'o1')),
    'too-late',
  )
})

test('starting the same ID as another user is a conflict, with or without a tenant', async () => {
  await using shop = await startTenants()
  for (const user of ['ada@acme', 'ada']) {
    assert.equal((await start(shop, user))?.isNew, true)
    assert.equal((await start(shop, user))?.isNew, false)
  }

  for (const user of ['ben@acme', 'ben', undefined]) {
    const code = await shop.as(user, async ({ workflows }) =>
      workflows
        .start(order, { id: 'o1' })
        .catch((error: unknown) => Reflect.get(Object(error), 'code')),
    )
    assert.equal(code, 'HF_WORKFLOW_CONFLICT')
  }
})

test('`holdfast.in` takes a principal, and stores only what the schema keeps', async () => {
  await using shop = await startTenants()
  const principal = { id: 'ada', tenant: 'acme' }
  const withToken = { ...principal, token: 'secret' }

  await holdfast.in(shop.db, { principal: withToken }).workflows.start(order, { id: 'o1' })

  await shop.until('reserve o1 as ada@acme')
  const { rows } = await shop.db.query(`select context->'principal' as principal from hf.job`)
  assert.deepEqual(rows, [{ principal }])
  await assert.rejects(
    holdfast.in(shop.db, { principal: { id: '' } }).workflows.start(order, { id: 'o2' }),
    {
      code: 'HF_WORKFLOW_INVALID',
    },
  )
})

test('schedules and leaders see no rows, and reach each tenant by calling with a principal', async () => {
  await using shop = await startTenants({ hasJobs: true })

  for (const tenant of ['a', 'b'])
    await shop.as(`ada@${tenant}`, ({ tx }) => tx.query('insert into note values ($1)', [tenant]))

  const jobs = ['schedule read', 'schedule', 'leader read', 'leader']
  await shop.until(...jobs.map((job) => `${job} [] of 2 as anonymous`))
  await shop.until('sweep [a] as job@a', 'sweep [b] as job@b')
})

test('over a broker, the principal reaches only the subscribers that declare one', async (t) => {
  const server = await RedisServer.start()
  t.after(() => server.stop())
  const stopRecording = await server.record()
  await using shop = await startTenants({ settings: { HOLDFAST_REDIS_URL: server.url } })

  await start(shop, 'ada@acme')
  await shop.decide('ben@acme', { id: 'o1', isApproved: true })

  await shop.until('stock got o1 as ada@acme', 'mail got o1 as anonymous')
  await untilStatus(shop, 'acme', 'completed')
  assertWithheld(await stopRecording())
})

/** Checks that the broker never saw a principal for `mail`, which declares none. */
function assertWithheld(messages: readonly string[]): void {
  const principalsOf = (edge: string) => {
    const onEdge = messages.filter((each) => each.includes(`"holdfastedge":"${edge}"`))
    const encoded = new Set(onEdge.map((each) => /"holdfastprincipal":"(.*?)"/.exec(each)?.[1]))
    return [...encoded].map((each) => each && decodePrincipal(each))
  }
  assert.deepEqual(principalsOf('sales>stock'), [{ id: 'ada', tenant: 'acme' }])
  assert.deepEqual(principalsOf('sales>mail'), [undefined])
}
