/**
 * Workers race with transactions that commit late, roll back and cancel. `generated-claims.pg.test.ts` searches for
 * further races.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { nodeWorld } from '../../../src/core/base/world/node.ts'
import type { Database } from '../../../src/core/db/database.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { resolveQueueOptions } from '../../../src/core/model/work-queue.ts'
import type { TelemetryEvent } from '../../../src/core/telemetry/events.ts'
import { jobDriver } from '../../core/jobs/driver.ts'
import { postgres } from '../../support/databases.ts'
import { byLevel } from '../../support/level.ts'
import { ManualNetwork, ManualWorld } from '../../support/manual-world.ts'
import type { Driver } from './driver.ts'
import { GatedDatabase } from './gated-database.ts'
import { KINDS } from './kinds.ts'
import type { ModelLimits } from './model.ts'
import {
  assertCovered,
  countTurns,
  log,
  MINUTE,
  range,
  readLog,
  SECOND,
  startHost,
  tenant,
} from './rig.ts'
import { SteppedWorker } from './stepped-worker.ts'
import { eventually } from '../../support/eventually.ts'

const BATCHES = byLevel({ push: 20, full: 200 })
const WORKERS = 3
const ROLLBACK = new Error('rollback')
const LIMITS: readonly ModelLimits[] = [
  { perInstance: 4 },
  { perInstance: 4, max: 5, maxPerKey: 1 },
]

/** Returns the committed items. A label is `account/key/number`. */
async function produce(db: Database, kind: Driver, seed: number) {
  const { random } = new ManualWorld({ seed })
  const below = (count: number) => Math.floor(random.float() * count)
  const committed: { label: string; id: string; mayBeCanceled: boolean }[] = []
  for (const batch of range(BATCHES)) {
    const user = tenant(`t${below(3)}`)
    const items = range(1 + below(8)).map((n) => {
      const key = `k${below(3)}`
      return { label: `${user.tenant}/${key}/${seed}.${batch}.${n}`, key, priority: below(2) }
    })
    const ids = await db
      .transaction({ timeoutMs: 60_000 }, async (tx) => {
        const enqueued = await kind.enqueue(tx, items, user)
        // The last batch commits behind the bounds of the workers' scans.
        if (seed === 0 && batch === BATCHES - 1) return delay(3_500, enqueued)
        await delay(below(60))
        if (below(6) === 0) throw ROLLBACK
        return enqueued
      })
      .catch((error: unknown) => (error === ROLLBACK ? [] : Promise.reject(error)))
    for (const [n, id] of ids.entries()) {
      const mayBeCanceled = below(8) === 0
      committed.push({ label: items[n]?.label ?? '', id, mayBeCanceled })
      if (mayBeCanceled)
        await db.transaction({ timeoutMs: 60_000 }, (tx) =>
          kind.cancel(tx, id, user).then(() => delay(below(20))),
        )
    }
  }
  return committed
}

// Frequent notifications make the workers claim at the same time.
const listen = (_: string, notify: (payload: string) => void) => {
  const timer = setInterval(notify, 100, '')
  return () => clearInterval(timer)
}

for (const [index, kind] of KINDS.entries())
  // A push gives each kind one of the limits.
  for (const concurrency of byLevel({ push: LIMITS.slice(index, index + 1), full: LIMITS }))
    test(`each of the ${kind.name} runs once, within ${Object.keys(concurrency).join(', ')}`, async () => {
      await using pool = await postgres.fresh('workflows')
      await using hosts = new AsyncDisposableStack()
      const world = nodeWorld(new ManualNetwork())
      const db = openDatabase(pool, world)
      const { perInstance, max = Infinity, maxPerKey = Infinity } = concurrency
      const running = new Set<string>()
      const started: string[] = []
      const exceeded: string[] = []
      const telemetry: TelemetryEvent[] = []
      for (const worker of range(WORKERS)) {
        const service = kind.declare({
          concurrency,
          async run({ label }) {
            const name = `${label}@${worker}`
            started.push(label)
            running.add(name)
            const limits = {
              '': max,
              [label.slice(0, 3)]: 0.75 * max,
              [label.slice(0, 6)]: maxPerKey,
              [`@${worker}`]: perInstance,
            }
            for (const [part, limit] of Object.entries(limits))
              if ([...running].filter((each) => each.includes(part)).length > limit)
                exceeded.push(part)
            await delay(started.length % 30)
            running.delete(name)
            return { commit: (tx) => log(tx, label) }
          },
        })
        const host = await startHost(
          service,
          { world, connections: { ...pool, listen, close: async () => {} } },
          telemetry,
          { worker: { name: 'test', leaseMs: 300_000 } },
        )
        hosts.defer(() => host.drain())
      }

      const produced = Promise.all(range(4).map((seed) => produce(db, kind, seed)))
      const isDone = async (): Promise<boolean> =>
        (await db.query(`select from hf.${kind.table} where expires_at is null`)).rowCount === 0 &&
        (await countTurns(db, kind.table)) === 0
      const done = produced.then(() => eventually(isDone))
      while (await Promise.race([done.then(() => false), delay(50, true)]))
        await assertCovered(db, kind.table)

      const items = (await produced).flat()
      const { rows } = await db.query<{ id: string }>(
        `select id from hf.${kind.table} where status = 'canceled'`,
      )
      const canceled = new Set(rows.map(({ id }) => id))
      const expected = items.filter(({ id, mayBeCanceled }) => !(mayBeCanceled && canceled.has(id)))
      assert.deepEqual(
        (await readLog(db)).toSorted(),
        expected.map(({ label }) => label).toSorted(),
      )
      assert.equal(new Set(started).size, started.length)
      assert.deepEqual(exceeded, [])
      assert.ok(canceled.size > 0)
      assert.deepEqual(
        telemetry.filter((each) => /deadlock/i.test(JSON.stringify(each))),
        [],
      )
    })

for (const limit of ['breaker', 'maxPerKey'])
  test(`a job that arrives during a slow claim starts, although ${limit} has held its key back`, async () => {
    await using db = await GatedDatabase.open()
    const { session, database } = await db.connectDatabase('worker')
    const { client: locker } = await db.connectClient('locker')
    const { database: application } = await db.connectDatabase('application')
    const limits = resolveQueueOptions('main', {
      concurrency: limit === 'maxPerKey' ? { maxPerKey: 1 } : {},
      breaker: { failures: 1, cooldown: '3s' },
    })
    const worker = new SteppedWorker('worker', database, [
      { ...limits, name: 'main', version: 1, overrideTargets: [] },
    ])
    const enqueue = (name: string) =>
      application.transaction({ timeoutMs: MINUTE }, (tx) =>
        jobDriver().enqueue(tx, [{ label: name, key: 'host' }], tenant(name)),
      )
    // The first job of each tenant holds its key back, by failing or by still running.
    for (const name of ['acme', 'bolt']) await enqueue(name)
    const first = await worker.claim(['main'], 2, [])
    if (limit === 'breaker')
      for (const job of first) await worker.release(job, { status: 'failed', isFailure: true })
    await worker.claim(['main'], 2, [])

    // The claim waits at the key of one tenant, and finds the job of the other one afterward.
    await enqueue('bolt')
    await locker.query('begin; lock table hf.job_breaker')
    await db.start(session, [], () => worker.claim(['main'], 1, []))
    assert.equal(session.waitsFor, 'relation')
    await db.advance(4 * SECOND)
    const [id] = await enqueue('acme')
    await locker.query('commit')
    await session.ended

    await db.advance(MINUTE)
    const earlier = [...worker.running].filter((job) => job.id !== id)
    await worker.claim(['main'], 2, earlier)
    assert.ok(
      [...worker.running].some((job) => job.id === id),
      'the job has started',
    )
    await assertCovered(db, 'job')
  })
