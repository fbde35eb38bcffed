/** Tests appending, reading, snapshots, upcasting, erasure and tenancy on real databases. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from 'holdfast'
import type { StreamReader } from 'holdfast/event-sourcing'
import { z } from 'zod'
import { serviceContextOf } from '../../../../src/services/host/host.ts'
import { buildAuditInsert } from '../../../../src/core/events/dead-letters.ts'
import {
  listStreams,
  showEvents,
  showState,
} from '../../../../src/extensions/event-sourcing/streams/operations.ts'
import { engines, postgres } from '../../../support/databases.ts'
import {
  account,
  createAccount,
  createContract,
  createFollower,
  deposit,
  evolve,
  forget,
  open,
  State,
} from './accounts.ts'
import { StreamRig } from './rig.ts'

const ANY = { expectedVersion: 'any' } as const
const deposits = (id: string, length: number) => Array.from({ length }, () => deposit(id))
const read =
  (id: string, version?: number) =>
  ({ streams }: { readonly streams: StreamReader }) =>
    streams.read(account, id, { version })
const withFactor = (factor: number) =>
  createAccount({
    evolve: (state, event) =>
      event.type === 'deposited' ? { ...state, cents: state.cents + factor } : state,
  })

for (const engine of engines) {
  test(`${engine.name}: a stale expected version is rejected and changes nothing`, async () => {
    await using rig = await StreamRig.open(engine, { follower: createFollower() })
    await rig.run(({ streams }) =>
      streams.append(account, 'a', deposits('a', 2), { expectedVersion: 0 }),
    )

    const stale = rig.run(async ({ tx, streams }) => {
      await tx.query(`insert into note values ('stale')`)
      void streams.append(account, 'a', deposit('a'), { expectedVersion: 1 })
    })
    await assert.rejects(stale, { status: 409, code: 'HF_STREAM_VERSION_CONFLICT' })
    const caught = await rig.run(async ({ streams }) => {
      const error = await streams
        .append(account, 'a', deposit('a', 9), { expectedVersion: 3 })
        .catch((e: unknown) => e)
      await streams.append(account, 'a', deposit('a', 5), { expectedVersion: 2 })
      return isHoldfastError(error, 'HF_STREAM_VERSION_CONFLICT') && error.data
    })

    assert.deepEqual(caught, { stream: 'account', expectedVersion: 3, actualVersion: 2 })
    assert.deepEqual(await rig.ask(read('a')), { state: { name: null, cents: 7 }, version: 3 })
    assert.deepEqual(await rig.column('bank', 'select line from note'), [])
    assert.deepEqual(
      await rig.column('bank', 'select id from hf.outbox order by seq'),
      await rig.column('bank', 'select id from hf.stream_event order by version'),
    )
  })

  test(`${engine.name}: a failed, refused or invalid append leaves nothing behind`, async () => {
    await using rig = await StreamRig.open(engine, { follower: createFollower() })
    const rejects = (status: number, work: Parameters<StreamRig['run']>[0]) =>
      assert.rejects(rig.run(work), { status })

    await rejects(422, ({ streams }) =>
      streams.append(account, 'a', deposits('a', 6), ANY).then(() => 'refuse'),
    )
    await rejects(500, ({ streams }) =>
      streams.append(account, 'a', [deposit('a'), deposit('a', 0.5)], ANY),
    )
    await rejects(500, ({ streams }) => streams.append(account, 'a', deposit('b'), ANY))
    await rejects(500, ({ streams }) => streams.append(account, 'a', deposits('a', 1_001), ANY))
    await rejects(500, ({ streams }) =>
      streams.append(account, 'a', deposit('a'), { expectedVersion: -1 }),
    )
    await rejects(500, ({ streams }) => streams.load(createAccount(), 'a'))
    await rejects(500, ({ emit }) => emit.deposited(deposit('a').data))
    await rejects(400, ({ streams }) => streams.load(account, 'a\0'))
    await rejects(500, async ({ tx, streams }) => {
      await tx.query('savepoint own')
      await streams.append(account, 'a', deposit('a'), ANY)
      await streams.read(account, 'a')
      await tx.query('/* a comment */ rollback to own')
    })
    await rig.run(({ streams }) => streams.load(account, 'empty'))

    for (const table of ['stream', 'stream_event', 'stream_snapshot', 'outbox'])
      assert.deepEqual(await rig.column('bank', `select 1 from hf.${table}`), [], table)
  })

  test(`${engine.name}: past versions and pages are read across page and snapshot boundaries`, async () => {
    await using rig = await StreamRig.open(engine)
    for (const length of [1_000, 1_000, 203])
      await rig.run(({ streams }) => streams.append(account, 'a', deposits('a', length), ANY))
    const own = await rig.run(async ({ streams }) => {
      void streams.append(account, 'a', deposit('a'), ANY)
      return streams.read(account, 'a')
    })
    const large = Array.from({ length: 4 }, () => open('b', 'x'.repeat(300_000)))
    await rig.run(({ streams }) => streams.append(account, 'b', large, ANY))
    const page = async (id: string, after: number) => {
      const { events, next } = await rig.ask(({ streams }) =>
        streams.history(account, id, { after, limit: 3 }),
      )
      return [events.map(({ version }) => version), next]
    }

    assert.equal(own.state.cents, 2_204)
    for (const version of [0, 1, 1_000, 1_001, 2_202, 2_203, 2_204])
      assert.deepEqual(await rig.ask(read('a', version)), {
        state: { name: null, cents: version },
        version,
      })
    assert.equal((await rig.ask(read('a', 2 ** 40))).version, 2_204)
    assert.deepEqual(await page('a', 0), [[1, 2, 3], 3])
    for (const after of [-1, 0.5])
      await assert.rejects(page('a', after), /HF_INPUT_INVALID|`after` must be a version/)
    assert.deepEqual(await page('a', 2_201), [[2_202, 2_203, 2_204], undefined])
    assert.deepEqual(await page('b', 0), [[1, 2], 2])
    assert.deepEqual(await page('none', 0), [[], undefined])
    assert.equal((await rig.ask(read('b'))).version, 4)
  })

  test(`${engine.name}: a snapshot is used until evolve, an upcaster or its version changes`, async () => {
    let calls = 0
    let factor = 1
    const counting: typeof evolve = (state, event) => {
      calls += 1
      return event.type === 'deposited'
        ? { ...state, cents: state.cents + factor * event.data.cents }
        : state
    }
    const first = createAccount({ evolve: counting })
    await using rig = await StreamRig.open(engine, { stream: first })
    for (const length of [6, 2])
      await rig.run(({ streams }) => streams.append(first, 'a', deposits('a', length), ANY))
    const load = async (stream: typeof first, contract?: ReturnType<typeof createContract>) => {
      await rig.deploy('bank', { stream, ...(contract && { contract }) })
      calls = 0
      return [(await rig.run(({ streams }) => streams.load(stream, 'a'))).state.cents, calls]
    }
    const check = async () =>
      showState(
        serviceContextOf(rig.host('bank')),
        { stream: 'account', tenant: '', id: 'a' },
        undefined,
      )

    // The first use of a snapshot is compared with the events.
    assert.deepEqual(await load(first), [8, 2 + 8])
    assert.deepEqual(await load(first), [8, 2])
    assert.equal((await check()).matchesSnapshot, true)
    factor = 2
    assert.equal((await check()).matchesSnapshot, false)
    const increased = createAccount({
      evolve: counting,
      snapshot: { schema: State, every: 5, version: 2 },
    })
    assert.deepEqual(await load(increased), [16, 8])
    assert.deepEqual(await load(increased), [16, 8])
    assert.deepEqual(await load(increased), [16, 0])
    assert.deepEqual(
      await load(createAccount({ snapshot: { schema: State, every: 5, version: 2 } })),
      [8, 0],
    )
    const upcast = { 1: (old: unknown) => ({ ...Object(old), cents: 100 }) }
    const v2 = createContract({ version: 2, upcast })
    const upcasting = createAccount({ snapshot: { schema: State, every: 5, version: 2 } }, v2)
    assert.deepEqual(await load(upcasting, v2), [800, 0])

    await rig.run(({ streams }) => streams.append(upcasting, 'a', deposit('a'), ANY))
    await assert.rejects(load(first), { code: 'HF_STREAM_UNREADABLE' })
  })

  test(`${engine.name}: snapshots-match-their-code: a release uses no snapshot of another one, with or without names`, async () => {
    for (const [first, second] of [
      ['v1', 'v2'],
      [null, null],
    ] as const) {
      const [before, after] = [withFactor(1), withFactor(2)]
      await using rig = await StreamRig.open(engine, { stream: before, name: first })
      await rig.run(({ streams }) => streams.append(before, 'a', deposits('a', 6), ANY))

      await rig.deploy('bank', { stream: after, name: second })

      assert.equal((await rig.run(({ streams }) => streams.load(after, 'a'))).state.cents, 12)
      const stored = `select state::jsonb ->> 'cents' from hf.stream_snapshot`
      assert.deepEqual(await rig.column('bank', stored), ['12'])
      assert.ok(!rig.telemetry.some(({ type }) => type === 'error'))
    }
  })

  test(`${engine.name}: after a change to a helper of evolve under the same release name, snapshots are reported and no longer used`, async () => {
    const [before, after] = [withFactor(1), withFactor(2)]
    await using rig = await StreamRig.open(engine, { stream: before })
    for (const id of ['a', 'b'])
      await rig.run(({ streams }) => streams.append(before, id, deposits(id, 6), ANY))

    await rig.deploy('bank', { stream: after })

    for (const id of ['a', 'a', 'b']) {
      assert.equal((await rig.ask(({ streams }) => streams.read(after, id))).state.cents, 12)
      assert.equal((await rig.run(({ streams }) => streams.load(after, id))).state.cents, 12)
    }
    const errors = rig.telemetry.flatMap((each) => (each.type === 'error' ? [each.error] : []))
    assert.equal(errors.length, 1)
    assert.match(String(errors[0]), /differs from its events/)
    // A correct snapshot would hide the others from the next process.
    const stored = `select state::jsonb ->> 'cents' from hf.stream_snapshot`
    assert.deepEqual(await rig.column('bank', stored), ['6', '6'])
  })

  test(`${engine.name}: a state that its schema would change is not stored`, async () => {
    const lossy = createAccount({
      snapshot: { schema: State.extend({ cents: z.int().transform(() => 0) }), every: 2 },
    })
    await using rig = await StreamRig.open(engine, { stream: lossy })

    await rig.run(({ streams }) => streams.append(lossy, 'a', deposits('a', 3), ANY))

    assert.equal((await rig.ask(({ streams }) => streams.read(lossy, 'a'))).state.cents, 3)
    assert.ok(
      rig.telemetry.some((each) => each.type === 'error' && each.operation === 'snapshot account'),
    )
  })

  test(`${engine.name}: an erasure reaches events, snapshots and undelivered events, and keeps the balance`, async () => {
    await using rig = await StreamRig.open(engine, { follower: createFollower() })
    await rig.run(({ streams }) =>
      streams.append(account, 'a', [open('a', 'Ada'), ...deposits('a', 5)], ANY),
    )
    await rig.run(({ streams }) => streams.append(account, 'b', open('b', 'Ben'), ANY))
    const skipped = `(select * from hf.outbox where payload ->> 'name' = 'Ada') as letter`
    await rig.column('bank', buildAuditInsert(skipped, ["'skip'", "'operator'", "''"]))
    await rig.column(
      'bank',
      `insert into hf.waiting_event (
         name, tenant, id, event_id, ordering_key, payload, headers, status, error, error_pattern, attempt_history)
       select 'bank>other', '', gen_random_uuid(), id, key, payload, headers, 'parked',
         'HF_HANDLER_FAILED: Ada', 'HF_HANDLER_FAILED: Ada', '[{"message": "Ada"}]'
       from ${skipped}`,
    )
    const tablesWith = async (name: string) =>
      rig.column(
        'bank',
        ['stream_event', 'stream_snapshot', 'outbox', 'waiting_event', 'inbox']
          .map(
            (table) =>
              `select '${table}' where exists (select from hf.${table} t where t::text like '%${name}%')`,
          )
          .join(' union all '),
      )
    assert.deepEqual(await tablesWith('Ada'), [
      'stream_event',
      'stream_snapshot',
      'outbox',
      'waiting_event',
    ])

    const result = await rig.run(async ({ streams }) => {
      await streams.append(account, 'a', open('a', 'Ada Lovelace'), ANY)
      return streams.erase(account, 'a', forget('a'))
    })

    assert.deepEqual(result, { version: 8, redacted: 2 })
    assert.deepEqual(await tablesWith('Ada'), [])
    assert.deepEqual(await tablesWith('Ben'), ['stream_event', 'outbox'])
    assert.deepEqual(await rig.ask(read('a')), { state: { name: null, cents: 5 }, version: 8 })
    assert.deepEqual(
      await rig.column('bank', `select count(*)::int from hf.outbox where key = 'a'`),
      [8],
    )
    assert.deepEqual(await rig.run(({ streams }) => streams.erase(account, 'c', forget('c'))), {
      version: 0,
      redacted: 0,
    })
  })

  test(`${engine.name}: tenantless-streams-are-listed, tenants-streams-need-tenancy: tenancy hides no stream`, async () => {
    await using rig = await StreamRig.open(engine)
    const append = (sender = {}) =>
      rig.run(({ streams }) => streams.append(account, 'a', deposit('a'), ANY), sender)
    await append()

    await assert.rejects(rig.deploy('bank', { hasTenancy: true }), /'account' without a tenant/)
    await rig.deploy('bank', { hasTenancy: true, withoutTenant: ['run', 'stream:account'] })
    assert.deepEqual(await append(), { version: 2 })

    for (const table of ['stream', 'stream_event'])
      await rig.column('bank', `update hf.${table} set tenant = 'acme'`)
    await rig.deploy('bank', { hasTenancy: true, withoutTenant: ['run'] })
    assert.deepEqual(await append({ tenant: 'acme' }), { version: 3 })
    await assert.rejects(append(), { code: 'HF_STREAM_INVALID' })
    await assert.rejects(rig.deploy('bank', {}), /that belong to tenants/)
  })

  test(`${engine.name}: tenants with the same stream ID do not see or change each other's events`, async () => {
    await using rig = await StreamRig.open(engine, { hasTenancy: true, follower: createFollower() })
    const [acme, globex] = [{ tenant: 'acme' }, { tenant: 'globex' }]
    for (const sender of [acme, globex]) {
      const events = [open('a', sender.tenant), ...deposits('a', 4)]
      await rig.run(
        ({ streams }) => streams.append(account, 'a', events, { expectedVersion: 0 }),
        sender,
      )
    }
    await rig.run(({ streams }) => streams.erase(account, 'a', forget('a')), acme)
    const after = { tenant: 'globex', streamId: 'a', version: 0 }
    const feed = async (input: object) =>
      (await rig.send('history', { types: ['opened'], ...input }, { ...acme, caller: 'reports' }))
        .entries

    assert.deepEqual(await rig.ask(read('a'), globex), {
      state: { name: 'globex', cents: 4 },
      version: 5,
    })
    assert.deepEqual(await rig.ask(read('a'), acme), {
      state: { name: null, cents: 4 },
      version: 6,
    })
    assert.equal((await rig.ask(read('a'), { tenant: 'other' })).version, 0)
    await assert.rejects(rig.ask(read('a')), { code: 'HF_STREAM_INVALID' })
    await assert.rejects(
      rig.run(({ tx }) => tx.query('select from hf.stream_event'), acme),
      { status: 500 },
    )
    await assert.rejects(
      rig.ask(({ streams }) => streams.feed(account, { types: [] }), acme),
      { code: 'HF_STREAM_INVALID' },
    )
    assert.equal((await feed({})).length, 6)
    assert.deepEqual(await feed({ after, isSingleStream: true }), [])

    const context = serviceContextOf(rig.host('bank'))
    const listed = await listStreams(context, { stream: 'account', tenant: '', id: '' }, 10)
    assert.deepEqual(
      listed.map((each) => [
        each.tenant,
        each.version,
        each.snapshotVersion,
        each.erasedAt !== null,
      ]),
      [
        ['acme', 6, null, true],
        ['globex', 5, 5, false],
      ],
    )
    const { events } = await showEvents(
      context,
      { stream: 'account', ...globex, id: 'a' },
      { after: 0, limit: 1 },
    )
    assert.deepEqual(events[0]?.payload, { account: 'a', name: 'globex' })
    assert.deepEqual((await rig.host('bank').inspect()).database?.streams, [
      { stream: 'account', streams: 2, events: 11, longest: 6 },
    ])
  })
}

if (engines.includes(postgres)) {
  for (const isolation of ['read committed', 'repeatable read', 'serializable']) {
    test(`${isolation}: one of several concurrent creations succeeds, and loads lose no update`, async () => {
      await using rig = await StreamRig.open(postgres, { isolation, follower: createFollower() })
      const race = async (work: Parameters<StreamRig['run']>[0]) => {
        const { promise: allBegun, resolve } = Promise.withResolvers<void>()
        let begun = 0
        const contend: typeof work = async (context) => {
          await context.tx.query('select from note')
          if (++begun === 4) resolve()
          await allBegun
          return work(context)
        }
        return Promise.all(
          [1, 2, 3, 4].map(() =>
            rig.run(contend).then(
              () => 'ok',
              (error) => String(error.code),
            ),
          ),
        )
      }

      const created = await race(({ streams }) =>
        streams.append(account, 'a', open('a', 'Ada'), { expectedVersion: 0 }),
      )
      const loaded = await race(async ({ streams }) => {
        const { state, version } = await streams.load(account, 'b')
        await streams.append(account, 'b', deposit('b', state.cents + 1), {
          expectedVersion: version,
        })
      })

      assert.deepEqual(created.toSorted(), [...Array(3).fill('HF_STREAM_VERSION_CONFLICT'), 'ok'])
      assert.deepEqual(loaded, Array(4).fill('ok'))
      const emitted = `select (payload ->> 'cents')::int from hf.outbox where key = 'b' order by seq`
      assert.deepEqual(await rig.column('bank', emitted), [1, 2, 4, 8])
    })
  }
}
