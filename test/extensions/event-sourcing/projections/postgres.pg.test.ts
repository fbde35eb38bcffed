/**
 * Projections on PostgreSQL: contention, long transactions, rebuilds, deploys, failures and restores.
 */
import assert from 'node:assert/strict'
import { AsyncResource } from 'node:async_hooks'
import { execFile } from 'node:child_process'
import { dirname } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { event, isHoldfastError } from 'holdfast'
import { contract, service, system } from 'holdfast/services'
import { projection, stream } from 'holdfast/event-sourcing'
import { kysely } from 'holdfast/kysely'
import { z } from 'zod'
import { createProjectionReader } from '../../../../src/extensions/event-sourcing/projections/reader.ts'
import { Projector } from '../../../../src/extensions/event-sourcing/projections/projector.ts'
import {
  rebuildProjection,
  retryProjection,
} from '../../../../src/extensions/event-sourcing/projections/operations.ts'
import { postgresServers, requireServer } from '../../../../tools/test/servers.ts'
import { runCli } from '../../../support/command-line.ts'
import { eventually } from '../../../support/eventually.ts'
import { byLevel } from '../../../support/level.ts'
import { queryOnce, startCluster } from '../../../support/postgres-cluster.ts'
import { startPostgres } from '../../../support/postgres-server.ts'
import { account, ledger, release, totals } from './ledger/system.ts'
import { holdOpen, type Instance, pay, Rig } from './rig.ts'

const V2 = { name: 'totals', version: 2 }

/** Runs `step` in several loops until the returned function is called, or each has run `stepsMax` times. */
function startLoad(loops: number, step: (loop: number) => Promise<void>, stepsMax = Infinity) {
  const state = { isRunning: true }
  const all = Promise.all(
    Array.from({ length: loops }, async (_, loop) => {
      for (let n = 0; state.isRunning && n < stepsMax; n += 1) await step(loop)
    }),
  )
  all.catch(() => undefined)
  const stop = async (): Promise<void> => {
    state.isRunning = false
    await all
  }
  return Object.assign(stop, { failed: all })
}

async function payMany(instance: Instance, count: number, streams = 5): Promise<void> {
  await instance.run(async (context) => {
    for (let n = 0; n < count; n += 1) await pay(context, `a${n % streams}`)
  })
}

for (const mode of ['async', 'inline'] as const) {
  test(`${mode}: a rebuild under load, with crashes, two projectors and a long transaction, equals the incremental projection`, async () => {
    await using rig = await Rig.create()
    const old = await rig.start(release([totals(1, { mode, batchSize: 100 })]))
    await payMany(old, 200)
    const commitSlow = await holdOpen(old, 'slow')
    const seen = { events: 0, crashes: 0 }
    const onEvent = async (): Promise<void> => {
      if ((seen.events += 1) % 70 !== 0 || seen.crashes >= 3) return
      const killed = await queryOnce(
        rig.url,
        `
        select pg_terminate_backend(pid) from pg_stat_activity
        where backend_xid = (select xmax from hf.projection where version = 2 and state = 'building')`,
      )
      seen.crashes += killed.length
    }
    const next = release([
      totals(1, { mode, batchSize: 100 }),
      totals(2, { mode, batchSize: 50, onEvent }),
    ])
    const [one, two] = await Promise.all([rig.start(next), rig.start(next)])
    // The load is bounded, because these projections are not faster than it.
    const stopLoad = startLoad(
      3,
      (loop) => ([old, one, two][loop] ?? old).pay(`a${loop % 2}`),
      byLevel({ push: 40, full: 150 }),
    )

    try {
      await eventually(async () => (await one.status(2)).status === 'live')
    } finally {
      await commitSlow()
      await stopLoad()
    }
    await Promise.all([one.caughtUp(1), one.caughtUp(2)])

    assert.ok(seen.crashes > 0)
    await rig.assertExact(1)
    await rig.assertExact(2)
    assert.partialDeepStrictEqual(await two.total('slow'), { version: 2, cents: 500 })
    assert.partialDeepStrictEqual(await old.total('slow'), { version: 1, cents: 500 })
  })
}

test('an open transaction neither stalls a projection nor loses its event', async () => {
  await using rig = await Rig.create()
  const instance = await rig.start(release([totals(1)]))
  await instance.pay('first')
  await instance.caughtUp(1)
  const commitSlow = await holdOpen(instance, 'slow')

  await payMany(instance, 20, 1)
  await eventually(async () => (await instance.total('a0')).cents === 20)
  await commitSlow()
  await instance.caughtUp(1)

  await rig.assertExact(1)
  assert.deepEqual(rig.errors, [])
})

test('snapshots-come-from-the-primary: a projector takes no snapshot on a standby, which would not list an open transaction', async () => {
  await using cluster = await startCluster()
  await using rig = new Rig(cluster.primary.url)
  await using standby = new Rig(cluster.standby.url)
  const declared = totals(1)
  const writer = await rig.start(release([]))
  await rig.register(declared)
  const commitSlow = await holdOpen(writer, 'slow')
  await writer.pay('fast')
  await eventually(
    async () =>
      (await standby.rows('select from pg_class where relname = $$stream_event$$')).length > 0,
  )
  await eventually(async () => (await standby.rows('select from hf.stream_event')).length > 0)

  const onStandby = new Projector({ ...writer.context, database: standby.database }, declared)
  await assert.rejects(onStandby.runBatch(), { code: 'HF_DB_READ_ONLY' })
  const onPrimary = new Projector(writer.context, declared)
  await onPrimary.runBatch()
  await commitSlow()
  await onPrimary.runBatch()

  await rig.assertExact(1)
})

test('a projection that is added later starts from the first event, and is not read before it is built', async () => {
  await using rig = await Rig.create()
  await payMany(await rig.start(release([])), 40)
  const gate = Promise.withResolvers<void>()
  const onEvent = ({ version }: { version: number }) => version === 5 && gate.promise
  const instance = await rig.start(release([totals(1, { onEvent })]))

  await eventually(async () => (await instance.status(1)).progress > 0)
  const [building, refused] = [await instance.status(1), await instance.total('a0')]
  gate.resolve()
  await instance.caughtUp(1)

  assert.ok(building.progress < 0.9 && building.pending > 0 && !building.isServing)
  assert.equal(refused.status, 503)
  assert.match(refused.text, /HF_PROJECTION_NOT_READY/)
  await rig.assertExact(1)
  assert.equal((await instance.host.inspect()).database?.projections?.[0]?.isServing, true)
})

for (const isolation of ['read committed', 'serializable'] as const) {
  test(`${isolation}: an inline projection is never stale, while one release lacks a version and that version is rebuilt`, async () => {
    await using rig = await Rig.create()
    const [v1, v2] = [1, 2].map((version) => totals(version, { mode: 'inline', batchSize: 200 }))
    assert.ok(v1 && v2)
    const old = await rig.start(release([v1], { isolation }))
    const next = await rig.start(release([v1, v2], { isolation }))
    const paid = [0, 0]
    const versions = new Set<number>()
    const stopLoad = startLoad(2, async (loop) => {
      const count = paid[loop] ?? 0
      try {
        await (count % 5 === 0 ? old : next).pay(`a${loop}`)
      } catch (error) {
        if (isHoldfastError(error, 'HF_DB_CONFLICT')) return
        throw error
      }
      paid[loop] = count + 1
      const { cents, version, text } = await next.total(`a${loop}`)
      if (text.includes('HF_DB_CONFLICT')) return
      assert.equal(cents, count + 1, text)
      versions.add(version)
    })

    for (let round = 0; round < byLevel({ push: 2, full: 3 }); round += 1) {
      versions.clear()
      await Promise.race([eventually(() => versions.has(2)), stopLoad.failed])
      await rebuildProjection(rig.database, V2)
    }
    await stopLoad()
    await next.caughtUp(2)

    await rig.assertExact(1)
    await rig.assertExact(2)
  })
}

test('a query that overlaps the start of a rebuild runs again instead of returning missing rows', async () => {
  await using rig = await Rig.create()
  const instance = await rig.start(release([totals(1), totals(2)]))
  await instance.pay('a', 5)
  await Promise.all([instance.caughtUp(1), instance.caughtUp(2)])
  await instance.host.drain()
  const chosen: number[] = []
  const rebuild = AsyncResource.bind(() => rebuildProjection(rig.database, V2))
  const { service: declared } = instance.context

  await rig.database.transaction({ timeoutMs: 60_000, readOnly: true }, async (tx) => {
    chosen.push(await createProjectionReader(declared, tx, 'read-only').version('totals'))
    if (chosen.length === 1) await rebuild()
  })

  assert.deepEqual(chosen, [2, 1])
})

test('after a rollback and a second deploy, the stale version catches up before it is read', async () => {
  await using rig = await Rig.create()
  const first = await rig.start(release([totals(1), totals(2)]))
  await first.host.drain()
  const rolledBack = await rig.start(release([totals(1)]))
  await rolledBack.pay('a', 5)
  await rolledBack.caughtUp(1)
  await rig.rows(`update hf.stream_event set recorded_at = now() - interval '1 day'`)
  assert.equal((await rolledBack.status(2)).status, 'undeclared')
  const gate = Promise.withResolvers<void>()

  const again = await rig.start(release([totals(1), totals(2, { onEvent: () => gate.promise })]))
  const before = await again.total('a')
  gate.resolve()
  await again.caughtUp(2)

  assert.partialDeepStrictEqual(before, { version: 1, cents: 5 })
  assert.partialDeepStrictEqual(await again.total('a'), { version: 2, cents: 5 })
})

test('a projection stops at an event that it cannot handle, and the CLI shows the way forward', async () => {
  await using rig = await Rig.create()
  const instance = await rig.start(release([totals(1), totals(2)]))
  await rig.rows('alter table total_v2 add constraint small check (cents < 100)')
  const cli = (...args: string[]) =>
    runCli(['projections', ...args, 'test/extensions/event-sourcing/projections/ledger'], {
      DATABASE_URL_LEDGER: rig.url,
    })
  await instance.run(async (context) => {
    for (const [n, cents] of [1, 1, 1, 100, 1].entries()) await pay(context, `secret${n}`, cents)
  })

  await eventually(async () => (await instance.status(2)).status === 'failing')
  await instance.caughtUp(1)
  const failing = await cli('status')

  assert.equal(failing.code, 1)
  assert.match(failing.out, /totals@2 {2}async {2}failing.*2 events behind/)
  assert.match(failing.out, /could not apply the event \S+ \('paid', version 1 .*"small"/)
  assert.doesNotMatch(failing.out, /secret/)
  assert.ok(rig.errors.some((error) => isHoldfastError(error, 'HF_PROJECTION_FAILED')))
  assert.equal((await rig.rows('select from total_v2')).length, 3)

  await rig.rows(`update hf.projection set retry_at = 'infinity' where version = 2`)
  await rig.rows('alter table total_v2 drop constraint small')
  assert.equal((await cli('retry', 'totals@2')).code, 0)
  await instance.caughtUp(2)
  await rig.assertExact(2)
  assert.equal(await retryProjection(rig.database, V2), false)

  await rig.rows('update total_v2 set cents = 0')
  assert.match((await cli('rebuild', 'totals@2')).out, /add --yes/)
  assert.equal((await cli('rebuild', 'totals@2', '--yes')).code, 0)
  await instance.caughtUp(2)
  await rig.assertExact(2)

  await instance.host.drain()
  assert.equal((await cli('forget', 'totals@1', '--yes')).code, 0)
  assert.deepEqual(await rig.rows('select from total_v1'), [])
  assert.deepEqual(await rig.rows('select version from hf.projection'), [{ version: 2 }])
})

test('an inline projection that fails rejects the append', async () => {
  await using rig = await Rig.create()
  const instance = await rig.start(release([totals(1, { mode: 'inline' })]))

  await assert.rejects(instance.pay('a', 1_000_000), { code: 'HF_PROJECTION_FAILED' })
  await instance.pay('a', 3)

  assert.deepEqual(await rig.rows('select cents, digest from total_v1'), [
    { cents: 3, digest: '1' },
  ])
})

test('a release that would apply events twice does not start', async () => {
  await using rig = await Rig.create()
  await rig.start(release([totals(1)]))
  await rig.rows(`insert into total_v2 values ('a', 1, '')`)
  const cases = [
    [totals(2, { table: 'total_v1' }), /belongs to totals@1/],
    [totals(2), /already has rows/],
    [totals(3), /total_v3, which does not exist/],
    [totals(1, { mode: 'inline' }), /mode or streams have changed/],
  ] as const

  for (const [declared, message] of cases) {
    const expected = { code: 'HF_PROJECTION_RELEASE_REFUSED', message }
    await assert.rejects(rig.start(release([declared])), expected)
  }
})

test('an erasure reaches every version, and a rebuild does not bring the data back', async () => {
  await using rig = await Rig.create()
  const owners: unknown[] = []
  const onEvent = ({ data }: { data: object }) => owners.push(Reflect.get(data, 'owner'))
  const instance = await rig.start(release([totals(1, { mode: 'inline' }), totals(2, { onEvent })]))
  await instance.pay('a')
  await instance.caughtUp(2)
  const named = 'select owner from total_v1 union all select owner from total_v2'
  assert.deepEqual(await rig.rows(named), [{ owner: 'Ada Lovelace' }, { owner: 'Ada Lovelace' }])

  await instance.run(({ streams }) =>
    streams.erase(account, 'a', { type: 'erased', data: { id: 'a' } }),
  )
  await instance.caughtUp(2)
  assert.deepEqual(await rig.rows(named), [{ owner: null }, { owner: null }])
  owners.length = 0
  await rebuildProjection(rig.database, V2)
  await instance.caughtUp(2)

  assert.deepEqual(owners, [null, undefined])
})

for (const mode of ['async', 'inline'] as const) {
  test(`${mode}: with tenancy and a query builder, each event is applied as its own tenant`, async () => {
    const role = `${mode}_tenant`
    await using rig = await Rig.create()
    await (await rig.start(release([]))).host.drain()
    await rig.database.transaction({ timeoutMs: 60_000 }, (tx) =>
      tx.script(`
        create role ${role} nologin; grant ${role} to current_user;
        alter table total_v1 add tenant text default current_setting('holdfast.tenant', true),
          drop constraint total_v1_pkey, enable row level security;
        create policy tenant on total_v1 using (tenant = current_setting('holdfast.tenant'));
        grant select, insert on total_v1 to ${role}`),
    )
    interface Tables {
      total_v1: { id: string; cents: number; digest: string }
    }
    const paid = event({ payload: ledger.paid.payload, orderingKey: ({ id }) => id })
    const principal = z.object({ id: z.string(), tenant: z.string() })
    const tenanted = contract('ledger', { paid }, { principal })
    const own = stream('account', { events: [tenanted.paid], initial: () => 0, evolve: () => 0 })
    const migrations = new URL('./ledger/migrations/', import.meta.url)
    const declared = service(tenanted, kysely<Tables>({ migrations }), {
      handlers: {},
      tenancy: { role },
      streams: [own],
      projections: [
        projection('totals', {
          streams: [own],
          tables: ['total_v1'],
          mode,
          apply: async ({ tx, events, tenant = '' }) => {
            const rows = events.map(({ data }) => ({
              id: data.id,
              cents: data.cents,
              digest: tenant,
            }))
            await tx.insertInto('total_v1').values(rows).execute()
          },
        }),
      ],
    })
    const instance = await rig.start(system('books', { services: [declared] }))

    const payAs = async (tenant: string, cents: number): Promise<void> => {
      const paying = { type: 'paid', data: { id: 'a', cents, owner: null } } as const
      await instance.run(
        ({ streams }) => streams.append(own, 'a', paying, { expectedVersion: 'any' }),
        { id: 'u', tenant },
      )
    }
    for (const [cents, tenant] of ['acme', 'zenith', 'acme'].entries()) await payAs(tenant, cents)
    await instance.caughtUp(1)
    await rebuildProjection(rig.database, { name: 'totals', version: 1 })
    await instance.caughtUp(1)
    await payAs('zenith', 3)
    await instance.caughtUp(1)

    const rows = await rig.rows('select tenant || digest as both from total_v1 order by cents')
    assert.deepEqual(
      rows.map(({ both }) => both),
      ['acmeacme', 'zenithzenith', 'acmeacme', 'zenithzenith'],
    )
  })
}

test('a checkpoint in the middle of a pass survives a restore into a cluster with lower transaction IDs', async () => {
  await using source = await Rig.create()
  await source.database.runStandalone?.(
    'do $$ begin for n in 1..3000 loop perform pg_current_xact_id(); commit; end loop; end $$',
    { timeoutMs: 60_000 },
  )
  const before = await source.start(
    release([totals(1, { onEvent: ({ version }) => assert.ok(version < 4) })]),
  )
  await payMany(before, 30)
  await eventually(async () => (await before.status(1)).status === 'failing')
  await payMany(before, 10)
  await before.host.drain()
  const server = await startPostgres()
  try {
    const bin = dirname(requireServer(...postgresServers()))
    const pipeline = '"$0/pg_dump" -Fc "$1" | "$0/pg_restore" -1 -d "$2"'
    await promisify(execFile)('sh', ['-c', pipeline, bin, source.url, server.url])
    await using copy = new Rig(server.url)

    const after = await copy.start(release([totals(1), totals(2)]))
    await payMany(after, 10)
    await Promise.all([after.caughtUp(1), after.caughtUp(2)])
    await payMany(after, 10)
    await after.caughtUp(1)

    await copy.assertExact(1)
    assert.equal((await after.total('a0')).status, 200)
  } finally {
    await server.stop()
  }
})

test('payloads, and not only the number of events, limit a batch', async () => {
  await using rig = await Rig.create()
  const old = await rig.start(release([]))
  const data = { id: 'a', cents: 1, owner: 'x'.repeat(200_000) }
  for (let n = 0; n < 25; n += 1) {
    await old.run(({ streams }) =>
      streams.append(account, 'a', { type: 'paid', data }, { expectedVersion: n }),
    )
  }
  const sizes: number[] = []
  const counting = projection('totals', {
    streams: [account],
    tables: ['total_v1'],
    apply: ({ events }) => void sizes.push(events.length),
  })

  await (await rig.start(release([counting]))).caughtUp(1)

  assert.deepEqual(sizes, [20, 5])
})
