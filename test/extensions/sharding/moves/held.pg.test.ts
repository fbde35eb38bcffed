/**
 * Tests the move protocol with the method `'held'`, which runs on every engine.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMover } from '../../../../src/extensions/sharding/moves/mover.ts'
import { recoverStalledCutOvers } from '../../../../src/extensions/sharding/moves/stalled-cut-overs.ts'
import { readDirectory } from '../../../../src/extensions/sharding/routing/ownership.ts'
import { sleep } from '../../../../src/core/base/world/wait.ts'
import { engines } from '../../../support/databases.ts'
import { eventually } from '../../../support/eventually.ts'
import { MoveRig, unreachable, SKIP_FENCE } from './rig.ts'
import { insertValues, readValues, VALUE_TABLES } from './values.ts'

const SLOW_SEAL = `
  create function wait() returns trigger language plpgsql as 'begin perform pg_sleep(0.7); return new; end';
  create trigger wait before update on hf.move_part for each row
    when (old.phase = 'prepared' and new.phase = 'sealed') execute function wait()`

const SEALED = /set phase = 'sealed'/
const HANDED_OVER = /,"handed-over"\]/

for (const engine of engines) {
  test(`${engine.name}: a check that falls back to held lists what the tables lack for logical`, async () => {
    const sql = 'create table tickets (id text primary key, owner text not null);'
    await using rig = await MoveRig.onEngine(engine, { tables: ['tickets'], sql })
    const shards = rig.moverShards().map(({ name, database }) => ({ name, database }))
    const mover = createMover({ service: rig.declared.wallets, world: rig.world, shards })

    const { method, problems, warnings } = await mover.check({ buckets: [1], to: 'b' })

    assert.deepEqual([method, problems], ['held', []])
    assert.match(warnings.join(), /no replication URL.*replica identity of \S+tickets lacks owner/)
  })

  test(`${engine.name}: rows arrive byte for byte, and a revert brings them back`, async () => {
    await using rig = await MoveRig.onEngine(engine, VALUE_TABLES)
    const [owner, other] = [rig.ownerIn(1), rig.ownerIn(2)]
    for (const each of [other, owner]) await insertValues(rig, each)
    const values = await readValues(rig, 'a', owner)
    await rig.deposit(owner)

    const move = await rig.move({ buckets: [1], to: 'b', actor: 'ada' })

    assert.deepEqual([move.method, move.actor, move.hasMover], ['held', 'ada', false])
    assert.deepEqual(await readValues(rig, 'b', owner), values)
    assert.deepEqual(await readValues(rig, 'a', owner), [])
    assert.equal((await readValues(rig, 'a', other)).length, 5)
    // The identity would collide if the target's sequence had not advanced.
    await rig.deposit(owner)

    const back = await rig.mover().run((await rig.mover().revert(move.id)).id)

    assert.deepEqual([back.from, back.to, back.status], ['b', 'a', 'completed'])
    assert.deepEqual(await readValues(rig, 'a', owner), values)
    await assert.rejects(rig.mover().revert(move.id), /is already reverted: .* on 'a'/)
    await rig.assertIntact()
  })

  test(`${engine.name}: a retry that straddles a move replays its response`, async () => {
    await using rig = await MoveRig.onEngine(engine)
    const request = await rig.deposit(rig.ownerIn(1))

    await rig.move({ buckets: [1], to: 'b' })

    await rig.repeat(request)
    await rig.assertIntact()
  })

  test(`${engine.name}: idempotency records and runs from before sharding follow their key`, async () => {
    await using rig = await MoveRig.onEngine(engine)
    const owner = rig.ownerIn(1)
    const request = await rig.deposit(owner)
    await rig.call('scheduleBonus', { owner })
    await rig.script(
      'a',
      `update hf.inbox set bucket = -1; update hf.job set bucket = -1;
       insert into hf.workflow_step select id, 'old', '{}', -1 from hf.job;
       insert into hf.workflow_event select id, 0, 'old', 1, 'null', now(), -1 from hf.job;
       insert into hf.workflow_event_key select id, 'old', '', 'sent', 1, -1 from hf.job;
       insert into hf.workflow_output select id, 0, 'old', 'null', now(), -1 from hf.job;
       insert into hf.audit (kind, name, item, action, actor, reason, bucket)
         select 'workflow', 'bonus', run_id, 'retry', 'ada', '', -1 from hf.job`,
    )

    await rig.move({ buckets: [1], to: 'b' })

    await rig.repeat(request)
    const withAllRows = `select run_id from hf.job join hf.workflow_step on run = id
      join hf.workflow_event_key using (run)
      join hf.workflow_event using (run) join hf.workflow_output using (run) join hf.audit on item = run_id`
    assert.deepEqual(await rig.column('b', withAllRows), [owner])
    await rig.assertIntact()
  })

  test(`${engine.name}: timers and delayed events move, and new-owner-repeats-deliveries: order holds`, async () => {
    await using rig = await MoveRig.onEngine(engine)
    const [busy, sleeper] = [rig.ownerIn(1), rig.ownerIn(2)]
    const inFlight = Promise.withResolvers<void>()
    const arrived = Promise.withResolvers<void>()
    const pass = rig.aroundDelivery
    rig.aroundDelivery = async (deliver) => {
      rig.aroundDelivery = async (later) => inFlight.promise.then(later)
      arrived.resolve()
      await eventually(async () => (await rig.received(busy)).length === 4)
      return deliver()
    }
    await rig.deposit(busy)
    await arrived.promise
    for (const owner of [busy, busy, sleeper]) await rig.deposit(owner)
    for (const operation of ['remind', 'scheduleBonus'])
      await rig.call(operation, { owner: sleeper })
    const sleeping = `select from hf.job where wake_at > now() + interval '30 minutes'`
    await eventually(async () => (await rig.column('a', sleeping)).length === 1)

    await rig.move({ buckets: [1, 2], to: 'b' })
    await rig.deposit(busy)
    rig.aroundDelivery = pass
    inFlight.resolve()

    await eventually(async () => (await rig.received(busy)).length === 4)
    assert.deepEqual(await rig.received(busy), [1, 2, 3, 4])
    assert.deepEqual(await rig.column('a', 'select id from hf.outbox'), [])
    assert.equal((await rig.column('b', 'select id from hf.outbox where due_at > now()')).length, 1)
    assert.equal((await rig.column('b', sleeping)).length, 1)
    await rig.script(
      'b',
      `update hf.job set wake_at = now(), checkpoint = jsonb_set(checkpoint::jsonb, '{entries,0,dueAtMs}', '0')`,
    )
    await eventually(async () => (await rig.call('balance', { owner: sleeper })) === 101)
  })

  test(`${engine.name}: a mover that is killed anywhere leaves one owner, and can be resumed or reverted`, async () => {
    await using rig = await MoveRig.onEngine(engine)
    for (let bucket = 0, isKilled = true; isKilled; bucket += 1) {
      const request = await rig.deposit(rig.ownerIn(bucket))
      const { id } = await rig.start({ buckets: [bucket], to: 'b' })
      // Statements that only record progress or read are not worth a move of their own.
      let changes = 0
      isKilled = await rig.runAndKill(id, (sent) => {
        if (/set phase|update hf\.workflow set \(|shard_route|delete from public/.test(sent))
          changes += 1
        return changes > bucket
      })

      const owners = await rig.ownersOf(bucket)
      assert.ok(owners.length <= 1, `bucket ${bucket} has two owners`)
      const route = (await readDirectory(rig.shard('a')))[bucket]?.shard
      if (route === 'b') assert.deepEqual(owners, ['b'], 'the directory is published last')
      const isReverted = bucket % 2 === 1
      const next = isReverted ? (await rig.mover().revert(id)).id : id
      // The reversal is interrupted too.
      if (isReverted)
        await rig.runAndKill(next, (sent) => /"reverting"\]|set phase = 'sealed'/.test(sent))
      assert.notEqual((await rig.mover().run(next)).finishedAt, undefined)
      assert.deepEqual(await rig.ownersOf(bucket), [isReverted ? 'a' : 'b'])
      await rig.repeat(request)
    }
    await rig.assertIntact()
    await rig.assertEventsInOrder()
  })

  test(`${engine.name}: opening-follows-hand-over, directory-is-updated-last: the target opens after the seal, and the directory follows`, async () => {
    await using rig = await MoveRig.onEngine(engine)
    const { id } = await rig.start({ buckets: [1], to: 'b' })
    const seen = new Set<string>()
    const observe = async (): Promise<void> => {
      const route = (await readDirectory(rig.shard('a')))[1]?.shard
      seen.add(`owners: ${(await rig.ownersOf(1)).join()}, directory: ${route}`)
    }
    // The mover's heartbeats pass the gate too, so both wait for the latest observation.
    let observed = Promise.resolve()
    const mover = rig.mover(async (sent) => {
      if (/shard_bucket \(|shard_route as/.test(sent)) observed = observed.then(observe)
      await observed
    })

    await mover.run(id)

    const allowed = ['a, directory: a', ', directory: a', 'b, directory: a', 'b, directory: b']
    assert.deepEqual(
      [...seen],
      allowed.map((each) => `owners: ${each}`),
    )
  })

  test(`${engine.name}: shards-reject-older-movers, move-changes-require-a-phase: a paused mover that wakes up changes nothing`, async () => {
    await using rig = await MoveRig.onEngine(engine)
    const points = [/'prepared', schema/, SEALED, HANDED_OVER, /,"cleaning"\]/]
    for (const [bucket, point] of points.entries()) {
      await rig.deposit(rig.ownerIn(bucket))
      const { id } = await rig.start({ buckets: [bucket], to: 'b' })
      const [paused, woken] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
      let isPaused = false
      const old = rig
        .mover(async (sent) => {
          isPaused ||= point.test(sent)
          if (!isPaused) return
          paused.resolve()
          await woken.promise
        })
        .run(id)
      await paused.promise
      assert.equal((await rig.mover().run(id)).status, 'completed')
      await rig.move({ buckets: [bucket], to: 'a' })
      await rig.deposit(rig.ownerIn(bucket))

      woken.resolve()
      await old.catch(() => undefined)

      await rig.assertIntact()
    }
  })

  test(`${engine.name}: the service ends the pause of a mover that was killed`, async () => {
    await using rig = await MoveRig.onEngine(engine)
    for (const [bucket, point] of [SEALED, HANDED_OVER].entries()) {
      await rig.deposit(rig.ownerIn(bucket))
      const { id } = await rig.start({ buckets: [bucket], to: 'b' })
      assert.ok(await rig.runAndKill(id, (sent) => point.test(sent)))
      const shards = rig.moverShards()
      for (const shard of shards) await recoverStalledCutOvers(shard, shards)
      assert.deepEqual(await rig.ownersOf(bucket), [], 'the pause is not overdue yet')

      await rig.column('a', 'update hf.move_part set pause_ends_at = now() where move_id = $1', [
        id,
      ])
      await rig.deposit(rig.ownerIn(bucket))

      assert.deepEqual(await rig.ownersOf(bucket), [point === SEALED ? 'a' : 'b'])
      assert.equal((await rig.mover().run(id)).status, 'completed')
    }
    await rig.assertIntact()
    await rig.assertEventsInOrder()
  })

  test(`${engine.name}: a target that is full, goes down or loses its copy costs nothing`, async () => {
    await using rig = await MoveRig.onEngine(engine)
    await rig.deposit(rig.ownerIn(1))
    const request = { buckets: [1], to: 'b' }

    const lossy = await rig.start(request)
    await rig.runAndKill(lossy.id, (sent) => HANDED_OVER.test(sent))
    // A failover to a standby that lacks the last commit.
    await rig.script(
      'b',
      `${SKIP_FENCE}; delete from entries; delete from wallets;
       update hf.move_part set phase = 'prepared'`,
    )
    assert.match((await rig.mover().run(lossy.id)).error ?? '', /lost its copy/)
    await rig.deposit(rig.ownerIn(1))

    let isDown = false
    const stop = new AbortController()
    const cut = rig.mover((sent, shard) => {
      isDown ||= SEALED.test(sent)
      if (isDown && shard === 'b') throw unreachable()
    })
    const { id } = await rig.start(request)
    await cut.run(id, {
      signal: stop.signal,
      onProgress: ({ step }) => step === 'undo' && stop.abort(),
    })
    await rig.deposit(rig.ownerIn(1))
    assert.match((await rig.mover().run(id)).error ?? '', /HF_DB_UNREACHABLE: on shard 'b'/)

    await rig.script(
      'b',
      `create function no_space() returns boolean language plpgsql as $$
         begin raise exception 'no space' using errcode = 'disk_full'; end $$;
       alter table entries add constraint space check (no_space())`,
    )
    await rig.script('a', 'alter table entries add constraint space check (true)')
    const full = await rig.mover().run((await rig.start(request)).id)
    assert.match(`${full.status} ${full.error}`, /^reverted HF_DB_FULL: on shard 'b'/)
    await rig.assertIntact()
    await rig.assertEventsInOrder()
  })

  test(`${engine.name}: a source that loses the hand-over in a failover is closed again`, async () => {
    await using rig = await MoveRig.onEngine(engine)
    const loseHandOver = async (bucket: number, phase: string, state: string): Promise<string> => {
      await rig.deposit(rig.ownerIn(bucket))
      const { id } = await rig.start({ buckets: [bucket], to: 'b' })
      await rig.runAndKill(id, (sent) => /,"completed"\]/.test(sent))
      await rig.script(
        'a',
        `update hf.move_part set phase = '${phase}' where move_id = '${id}';
         update hf.shard_bucket set state = '${state}' where bucket = ${bucket}`,
      )
      return id
    }
    assert.equal(
      (await rig.mover().run(await loseHandOver(1, 'sealed', 'sealed'))).status,
      'completed',
    )

    const id = await loseHandOver(2, 'prepared', 'owned')
    const stop = new AbortController()
    await rig
      .mover()
      .run(id, { signal: stop.signal, onProgress: ({ error }) => error && stop.abort() })

    assert.deepEqual(await rig.ownersOf(2), ['b'])
    assert.deepEqual(await rig.column('a', 'select owner from wallets'), [rig.ownerIn(2)])
    await rig.column('a', `update hf.move_part set phase = 'cleaning' where move_id = $1`, [id])
    assert.equal((await rig.mover().run(id)).status, 'completed')
    await rig.assertIntact()
  })

  test(`${engine.name}: a bucket of many batches moves, unless it does not fit into the pause`, async () => {
    const sql = 'create table items (owner text not null, n int, wallet text references wallets)'
    await using rig = await MoveRig.onEngine(engine, { tables: ['items'], sql })
    const [owner, other] = [rig.ownerIn(1), rig.ownerIn(2)]
    for (const each of [owner, other]) await rig.deposit(each)
    const { id } = await rig.start({ buckets: [1], to: 'b' })
    await rig.column('a', 'insert into items select $1, generate_series(1, 3000), $2', [
      owner,
      other,
    ])
    const run = async (maxPauseMs: number, mover = rig.mover()): Promise<string | undefined> =>
      (await mover.run((await rig.start({ buckets: [1], to: 'b', maxPauseMs })).id)).error

    assert.match(
      (await rig.mover().run(id)).error ?? '',
      /reference rows of public.wallets in another bucket/,
    )
    await rig.column('a', 'update items set wallet = owner')
    const slow = rig.mover((sent) => (SEALED.test(sent) ? sleep(rig.world.timers, 100) : undefined))
    assert.match((await run(50, slow)) ?? '', /did not fit into a pause of 50 ms/)
    // The timeout interrupts the seal's COMMIT before the mover's clock has reached the deadline.
    await rig.script('a', SLOW_SEAL)
    const { clock } = rig.world
    const lagging = rig.mover(undefined, { ...clock, monotonicMs: () => clock.monotonicMs() / 2 })
    assert.match((await run(500, lagging)) ?? '', /did not fit into a pause of 500 ms/)
    assert.equal(await run(40_000), undefined)

    assert.deepEqual(await rig.column('b', 'select count(distinct n)::int from items'), [3000])
    await rig.assertIntact()
  })

  test(`${engine.name}: bad requests and unsuitable shards are refused before anything is copied`, async () => {
    await using rig = await MoveRig.onEngine(engine)
    const request = { buckets: [1], to: 'b' }
    const refuses = (change: object, message: RegExp, mover = rig.mover()): Promise<void> =>
      assert.rejects(mover.start({ ...request, ...change }), { code: 'HF_MOVE_REFUSED', message })
    await refuses({ buckets: [] }, /from 0 to 63/)
    await refuses({ buckets: [64] }, /from 0 to 63/)
    await refuses({ to: 'z' }, /no shard 'z'/)
    await refuses({ to: 'a' }, /already on shard 'a'/)
    await refuses({ method: 'logical' }, /wal_level = logical/)
    const cut = rig.mover((_, shard) => (shard === 'b' ? Promise.reject(unreachable()) : undefined))
    await refuses({}, /shard 'b' cannot be read \(HF_DB_UNREACHABLE/, cut)
    await assert.rejects(rig.mover().run('abc'), { code: 'HF_MOVE_UNKNOWN' })

    for (const [change, undo, message] of [
      [
        'alter table wallets add x int',
        'alter table wallets drop x',
        /"wallets" differs.*column x integer/,
      ],
      [
        'create table x (owner text references wallets)',
        'drop table x',
        /x references .* is not sharded/,
      ],
      [
        'create unique index x on entries (id)',
        'drop index x',
        /entries.id is unique and comes from a sequence/,
      ],
      [
        `${SKIP_FENCE}; insert into wallets values ('${rig.ownerIn(1)}', 1)`,
        'delete from wallets',
        /has rows of these buckets/,
      ],
      [
        `insert into hf.migration values ('x', 1, '', '')`,
        `delete from hf.migration where scope = 'x'`,
        /different migrations/,
      ],
    ] as const) {
      await rig.script('b', change)
      await refuses({}, message)
      await rig.script('b', undo)
    }
    assert.deepEqual(await rig.mover().list(), [])

    const both = await Promise.allSettled([
      rig.start(request),
      rig.start({ buckets: [1, 2], to: 'b' }),
    ])
    assert.match(
      String(both.find((each) => each.status === 'rejected')?.reason),
      /bucket 1 is already being moved/,
    )
    const [only, ...others] = await rig.mover().list()
    assert.ok(only && others.length === 0)
    await rig.mover().revert(only.id, { actor: 'ada' })
    const { status, error } = await rig.mover().run(only.id)
    assert.deepEqual([status, error], ['reverted', 'Reverted by ada'])
    await rig.move(request)
    await refuses({ buckets: [1, 2] }, /on different shards/)
  })

  test(`${engine.name}: each holding table has every column of its original`, async () => {
    await using rig = await MoveRig.onEngine(engine)
    const columns = (table: string): Promise<unknown[]> =>
      rig.column(
        'a',
        `select attname::text from pg_attribute where attrelid = 'hf.${table}'::regclass and attnum > 0 order by attnum`,
      )

    for (const table of ['outbox', 'cancelable_event', 'waiting_event'])
      assert.deepEqual(await columns(`move_${table}`), await columns(table))
  })
}
