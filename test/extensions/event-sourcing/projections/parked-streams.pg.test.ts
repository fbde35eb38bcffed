/**
 * A projection can park a stream whose event it cannot apply and continue with the others. A response that lacks events
 * is marked as stale.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event } from 'holdfast'
import { contract, service, sql, system } from 'holdfast/services'
import { projection, stream } from 'holdfast/event-sourcing'
import { z } from 'zod'
import { nodeRandom } from '../../../../src/core/base/world/node.ts'
import { createProjectionReader } from '../../../../src/extensions/event-sourcing/projections/reader.ts'
import { rebuildProjection } from '../../../../src/extensions/event-sourcing/projections/operations.ts'
import { newTrace } from '../../../../src/core/telemetry/trace-context.ts'
import { runInContext } from '../../../../src/core/telemetry/context.ts'
import { runCli } from '../../../support/command-line.ts'
import { eventually } from '../../../support/eventually.ts'
import { ledger, release, totals } from './ledger/system.ts'
import { Rig } from '../projections/rig.ts'

const STALE = /^stale;age=\d+$/
const REJECT_LARGE = 'alter table total_v2 add constraint small check (cents < 100)'
const ACCEPT_LARGE = 'alter table total_v2 drop constraint small'
const END_RETRIES = `update hf.projection_parked set retry_at = 'infinity'`

const parking = totals(2, { onError: 'park-stream' })

/** Starts two instances, and waits until the stream `bad` is parked with three missing events. */
async function startWithParkedStream(rig: Rig) {
  const instance = await rig.start(release([parking]))
  await rig.start(release([parking]))
  await rig.rows(REJECT_LARGE)
  for (const cents of [1, 100, 1]) await instance.pay('bad', cents)
  for (let n = 0; n < 20; n += 1) await instance.pay('good')
  await instance.pay('bad')
  await eventually(async () => (await instance.total('good')).cents === 20)
  const passed = 'select from hf.projection_parked where (version, last_version) = (1, 4)'
  await eventually(async () => (await rig.rows(passed)).length === 1)
  return instance
}

test('the other streams continue, and the parked one catches up after a retry', async () => {
  await using rig = await Rig.create()
  const instance = await startWithParkedStream(rig)
  const cli = (...args: string[]) =>
    runCli(['projections', ...args, 'test/extensions/event-sourcing/projections/ledger'], {
      DATABASE_URL_LEDGER: rig.url,
    })

  const { cents, degraded = '' } = await instance.total('bad')
  assert.equal(cents, 1)
  assert.match(degraded, STALE)
  const { code, out } = await cli('status')
  assert.equal(code, 1)
  assert.match(out, /failing, serving {2}3 events behind.*\n.*1 stream parked\n.*"small"/)
  await eventually(async () => (await instance.status(2)).attempts > 1)

  await rig.rows(END_RETRIES)
  await rig.rows(ACCEPT_LARGE)
  assert.match((await cli('retry', 'totals@2')).out, /is due now/)
  await instance.caughtUp(2)
  await rig.assertExact(2)
  assert.equal((await instance.total('bad')).degraded, undefined)
})

test('a release without the option still applies the events of a parked stream', async () => {
  await using rig = await Rig.create()
  await startWithParkedStream(rig)
  await rig.drain()
  await rig.rows(END_RETRIES)
  await rig.rows(ACCEPT_LARGE)

  const instance = await rig.start(release([totals(2)]))
  await instance.pay('bad')

  await instance.caughtUp(2)
  await rig.assertExact(2)
})

test('a rebuild forgets the parked streams', async () => {
  await using rig = await Rig.create()
  const instance = await startWithParkedStream(rig)
  await rig.rows(END_RETRIES)
  await rig.rows(ACCEPT_LARGE)

  await rebuildProjection(rig.database, parking)

  await instance.caughtUp(2)
  await rig.assertExact(2)
})

test('a response from a projection that has stopped is marked as stale', async () => {
  await using rig = await Rig.create()
  const instance = await rig.start(release([totals(2)]))
  await rig.rows(REJECT_LARGE)
  assert.equal((await instance.total('good')).degraded, undefined)

  await instance.pay('bad', 100)
  await instance.pay('good')
  await eventually(async () => (await instance.status(2)).status === 'failing')

  const { cents, degraded = '' } = await instance.total('good')
  assert.equal(cents, 0)
  assert.match(degraded, STALE)
})

test("a parked stream makes only its tenant's reads stale, unless a table has no row-level security", async () => {
  await using rig = await Rig.create()
  await (await rig.start(release([]))).host.drain()
  await rig.database.transaction({ timeoutMs: 60_000 }, (tx) =>
    tx.script(`
      create role parking_tenant nologin; grant parking_tenant to current_user;
      alter table total_v1 enable row level security`),
  )
  const paid = event({ payload: ledger.paid.payload, orderingKey: ({ id }) => id })
  const principal = z.object({ id: z.string(), tenant: z.string() })
  const tenanted = contract('ledger', { paid }, { principal })
  const own = stream('account', { events: [tenanted.paid], initial: () => 0, evolve: () => 0 })
  const migrations = new URL('./ledger/migrations/', import.meta.url)
  const declared = service(tenanted, sql({ migrations }), {
    handlers: {},
    tenancy: { role: 'parking_tenant' },
    streams: [own],
    projections: [
      projection('totals', {
        streams: [own],
        tables: ['total_v1'],
        onError: 'park-stream',
        apply: () => assert.fail(),
      }),
    ],
  })
  const instance = await rig.start(system('books', { services: [declared] }))
  const paying = { type: 'paid', data: { id: 'a', cents: 1, owner: null } } as const
  await instance.run(
    ({ streams }) => streams.append(own, 'a', paying, { expectedVersion: 'any' }),
    { id: 'u', tenant: 'acme' },
  )
  await eventually(async () => (await instance.status(1)).parkedStreams === 1)
  const isStaleFor = async (tenant: string): Promise<boolean> => {
    let isStale = false
    const context = {
      trace: newTrace(nodeRandom),
      deadline: undefined,
      operation: 'ledger.total',
      principal: { id: 'u', tenant },
      onStaleRead: () => void (isStale = true),
    }
    await runInContext(context, () =>
      rig.database.transaction({ timeoutMs: 60_000 }, (tx) =>
        createProjectionReader(declared, tx, 'read-only').version('totals'),
      ),
    )
    return isStale
  }

  assert.deepEqual([await isStaleFor('acme'), await isStaleFor('zenith')], [true, false])
  await rig.rows('alter table total_v1 disable row level security')
  assert.equal(await isStaleFor('zenith'), true)
})
