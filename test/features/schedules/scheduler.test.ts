/**
 * Tests the scheduler on real databases. The tests move the stored times instead of waiting.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import type { BackgroundWorker } from '../../../packages/holdfast/src/execution/background/index.ts'
import { migrate, openDatabase } from '../../../packages/holdfast/src/db/index.ts'
import {
  contract,
  schedule,
  type ScheduleOptions,
  service,
  system,
  withPrepare,
} from '../../../packages/holdfast/src/model/index.ts'
import { createServiceCallFactory } from '../../../packages/holdfast/src/rpc/index.ts'
import {
  listSchedules,
  triggerSchedule,
} from '../../../packages/holdfast/src/features/schedules/index.ts'
import { createScheduler } from '../../../packages/holdfast/src/features/schedules/scheduler.ts'
import { selectNextStep } from '../../../packages/holdfast/src/features/schedules/store.ts'
import type { TelemetryEvent } from '../../../packages/holdfast/src/telemetry/index.ts'
import { readMigrations } from '../../../packages/holdfast/src/host/index.ts'
import {
  nodeClock,
  nodeRandom,
  nodeTimers,
} from '../../../packages/holdfast/src/base/world/index.ts'
import { runCli } from '../../support/command-line.ts'
import { engines, postgres } from '../../support/databases.ts'
import { createTestContext, type ManualWorld, manualWorld } from '../../support/event-world.ts'
import { ALL_FEATURES } from '../../support/all-features.ts'
import { db, INSERT_RUN, yearly } from './jobs/system.ts'

/** The schedule's options, and code that runs in each of its phases. */
interface Release extends Partial<ScheduleOptions> {
  readonly name?: string
  /** The names of the schedules, which are otherwise alike. */
  readonly schedules?: readonly string[]
  readonly prepare?: () => Promise<void> | void
  readonly run?: () => Promise<void> | void
}

const [jobsService] = yearly.services
assert.ok(jobsService !== undefined)

for (const engine of engines) {
  const connections = await engine.fresh()
  const time = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
  const database = openDatabase(connections, time)
  await migrate(database, await readMigrations(jobsService), ALL_FEATURES)
  after(() => database.close())
  const instances: { readonly worker: BackgroundWorker; readonly world: ManualWorld }[] = []
  let telemetry: TelemetryEvent[] = []

  /** Starts an instance with a yearly schedule. Its timers fire only when it is polled. */
  const start = ({
    name = 'only',
    schedules = ['tick'],
    prepare,
    run,
    ...options
  }: Release = {}) => {
    const declared = service(contract('jobs', {}), db, {
      handlers: {},
      schedules: schedules.map((each) =>
        schedule(
          each,
          { cron: '@yearly', timeout: '1h', ...options },
          withPrepare(
            async () => prepare?.(),
            async ({ tx, slot }) => {
              await tx.query(INSERT_RUN, [slot, name])
              await run?.()
            },
          ),
        ),
      ),
    })
    const world = manualWorld()
    const running = { service: declared, system: system('jobs', { services: [declared] }) }
    const context = {
      // Workers that share a database object also share the timers of its idle probe.
      ...createTestContext(running, { world, database: openDatabase(connections, time) }),
      onTelemetry: (event: TelemetryEvent) => void telemetry.push(event),
    }
    const worker = createScheduler(context, createServiceCallFactory(context))
    assert.ok(worker !== undefined)
    instances.push({ worker, world })
    worker.start()
    return { worker, world }
  }

  /** Lets every instance poll until the condition holds. No attempt reaches its timeout. */
  const until = async (
    isDone: () => Promise<boolean> | boolean,
    polling = instances,
  ): Promise<void> => {
    for (let polls = 0; polls < 3_000; polls += 1) {
      if (await isDone()) return
      for (const { world } of polling) world.advance(1_000)
      if (engine === postgres) await database.query('select pg_sleep(0.01)')
      await turn()
    }
    assert.fail('the condition did not hold after 3,000 polls')
  }
  const status = async () => {
    const [found] = await listSchedules(jobsService, database)
    assert.ok(found !== undefined)
    return found
  }
  const isStored = async (): Promise<boolean> => (await status()).status !== 'new'
  const isCaughtUp = async (): Promise<boolean> => {
    const { rows } = await database.query('select from hf.schedule where slot_at > now()')
    return rows.length === 1
  }

  /** Makes the last `count` slots due, as after an outage. */
  const miss = async (count: number): Promise<void> => {
    await until(isStored)
    const slot = `(date_trunc('year', now() at time zone 'UTC') - interval '${count - 1} years') at time zone 'UTC'`
    await database.query(`update hf.schedule set slot_at = ${slot}, next_at = ${slot}`)
  }

  const countWhere = async (condition: string): Promise<number> =>
    (await database.query(`select from hf.schedule where ${condition}`)).rowCount

  /** Makes a challenge older. Returns false if there is none. */
  const age = async (seconds: number): Promise<boolean> => {
    const { rowCount } = await database.query(
      `update hf.schedule set challenged_at = challenged_at - interval '${seconds} seconds' where challenged_at is not null`,
    )
    return rowCount === 1
  }

  /** Returns each committed run as its release and the age of its slot in years. */
  const runs = async (): Promise<string[]> => {
    const { rows } = await database.query<{ line: string }>(
      `select release || ' ' || extract(year from now() at time zone 'UTC') - extract(year from slot at time zone 'UTC') as line
       from run order by place`,
    )
    return rows.map(({ line }) => line)
  }

  describe(`the scheduler on ${engine.name}`, () => {
    beforeEach(async () => {
      telemetry = []
      await database.query('truncate hf.schedule, run')
    })
    afterEach(() => Promise.all(instances.splice(0).map(({ worker }) => worker.stop())))

    test('competing instances commit each missed slot once, in order, up to the limit', async () => {
      for (let count = 0; count < 4; count += 1) start({ missed: 'all', maxCatchUp: 30 })

      await miss(40)
      await until(isCaughtUp)

      assert.deepEqual(
        await runs(),
        Array.from({ length: 30 }, (_, index) => `only ${29 - index}`),
      )
      assert.equal(telemetry.filter(({ type }) => type === 'schedule.skipped').length, 1)
      assert.deepEqual(
        telemetry.filter(({ type }) => type === 'error'),
        [],
      )
    })

    test('a failing run is rolled back, reported without its message, and retried', async () => {
      let isBroken = true
      start({ run: () => (isBroken ? Promise.reject(new RangeError('secret')) : undefined) })
      await miss(1)

      await until(async () => (await status()).status === 'failing')
      const { lastError } = await status()
      isBroken = false
      await database.query('update hf.schedule set next_at = now() where claim is null')
      await until(isCaughtUp)

      assert.match(
        lastError ?? '',
        /^HF_HANDLER_FAILED: RangeError; see the service log, under trace \w+$/,
      )
      assert.ok(telemetry.some((each) => each.type === 'error' && each.operation === 'jobs@tick'))
      assert.deepEqual(await runs(), ['only 0'])
      assert.equal((await status()).lastError, null)
    })

    test('R2: an instance that pauses past its claim commits nothing', async () => {
      const resume = Promise.withResolvers<void>()
      const paused = start({ name: 'paused', prepare: () => resume.promise })
      await miss(1)
      await until(async () => (await status()).status === 'running')
      start({ name: 'other' })

      await database.query('update hf.schedule set next_at = now()')
      await until(isCaughtUp)
      resume.resolve()
      await paused.worker.stop()

      assert.deepEqual(await runs(), ['other 0'])
    })

    test('R2: an attempt that fails after it has lost its claim does not bring its slot back', async () => {
      const resume = Promise.withResolvers<void>()
      const paused = start({ name: 'paused', prepare: () => resume.promise })
      await miss(1)
      await until(async () => (await status()).status === 'running')
      start({ name: 'other' })
      await database.query('update hf.schedule set next_at = now()')
      await until(isCaughtUp)
      const before = await status()

      resume.reject(new Error('too late'))
      await paused.worker.stop()

      assert.deepEqual([await status(), await runs()], [before, ['other 0']])
    })

    test('slow schedules do not delay each other', async () => {
      const gate = Promise.withResolvers<void>()
      const schedules = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']
      start({ schedules, prepare: () => gate.promise })
      await until(async () => (await countWhere('true')) === 8)

      await database.query('update hf.schedule set slot_at = now(), next_at = now()')
      await until(async () => (await countWhere('claim is not null')) === 8).finally(gate.resolve)
    })

    test('schedules that were running at two crashes run one at a time', async () => {
      const gate = Promise.withResolvers<void>()
      start({ schedules: ['a', 'b'], prepare: () => gate.promise })
      await until(async () => (await countWhere('true')) === 2)

      await database.query(
        `update hf.schedule set slot_at = now(), next_at = now(), attempts = 2, crashes = 1, claim = 'dead'`,
      )
      let polls = 0
      await until(async () => (await countWhere('crashes = 2')) > 0 && (polls += 1) > 20)
      const started = await countWhere('crashes = 2')
      gate.resolve()
      await until(async () => (await countWhere('crashes = 0 and last_slot_at is not null')) === 2)

      assert.equal(started, 1)
    })

    test('R5: a schedule is parked and reported after its fourth crash, until an operator runs it', async () => {
      start()
      await until(isStored)

      await database.query(
        `update hf.schedule set slot_at = now(), next_at = now(), attempts = 4, crashes = 3, claim = 'dead'`,
      )
      await until(() => telemetry.some(({ type }) => type === 'error'))
      const parked = await status()
      const before = await runs()
      await triggerSchedule(database, 'tick')
      await until(async () => (await countWhere('crashes = 0')) === 1)

      assert.match(parked.lastError ?? '', /parked for an hour, because 4 attempts in a row/)
      assert.deepEqual([parked.status, before, await runs()], ['failing', [], ['only 0']])
    })

    test('a run that hangs fails at its timeout', async () => {
      start({ timeout: '1m', prepare: () => new Promise(() => {}) })
      await miss(1)

      await until(async () => (await status()).status === 'failing')

      assert.match((await status()).lastError ?? '', /^HF_DEADLINE_EXPIRED/)
    })

    test('shutdown rolls back a long run and releases its claim', async () => {
      let hasStarted = false
      const hang = (): Promise<void> => {
        hasStarted = true
        return new Promise(() => {})
      }
      const first = start({ name: 'first', run: hang })
      await miss(1)
      await until(() => hasStarted)

      const stopped = first.worker.stop()
      first.world.advance(3_000)
      await stopped
      start({ name: 'second' })
      await until(isCaughtUp)

      assert.deepEqual(await runs(), ['second 0'])
    })

    test('a requested run happens once and keeps the regular slot', async () => {
      await assert.rejects(triggerSchedule(database, 'tick'), /no instance has started/)
      start()
      await until(isStored)
      const before = await status()

      const { outcome, slot } = await triggerSchedule(database, 'tick')
      await until(isCaughtUp)

      assert.equal(outcome, 'added')
      assert.deepEqual(await status(), { ...before, lastSlot: slot })
      assert.deepEqual(await runs(), ['only 0'])
    })

    test('a request during a run changes nothing', async () => {
      const gate = Promise.withResolvers<void>()
      start({ prepare: () => gate.promise })
      await miss(1)
      await until(async () => (await status()).status === 'running')
      const before = await status()

      const trigger = await triggerSchedule(database, 'tick')
      const later = await status().finally(gate.resolve)

      assert.deepEqual([trigger, later], [{ outcome: 'running', slot: before.slot }, before])
    })

    test('R4: a challenge is due work for an idle instance', async () => {
      const { worker } = start()
      await until(isStored)
      await worker.stop()
      const params: unknown[] = []
      const dueAt = selectNextStep([await status()], (value) => `$${params.push(value)}`)
      const isDue = async (): Promise<boolean> =>
        (await database.query(`select where ${dueAt} <= now()`, params)).rowCount === 1
      assert.equal(await isDue(), false)

      await database.query('update hf.schedule set challenged_at = now()')

      assert.equal(await isDue(), true)
    })

    const { url } = connections
    if (url === undefined) return

    test('R4: the old expression stays in effect until its last instance stops', async () => {
      const old = start({ name: 'old' })
      await until(isStored)
      start({ name: 'new', cron: '0 0 1 7 *' })
      await miss(1)
      await until(isCaughtUp)
      await until(() => age(4))
      await until(async () => {
        const { rows } = await database.query('select from hf.schedule where challenged_at is null')
        return rows.length === 1
      }, [old])
      assert.equal((await status()).cron, '@yearly')

      await old.worker.stop()
      await until(() => age(15))
      await until(async () => (await status()).cron === '0 0 1 7 *')

      assert.deepEqual(await runs(), ['old 0'])
      assert.match((await status()).slot ?? '', /-07-01T00:00/)
    })

    const holdfast = (...args: readonly string[]) =>
      runCli(['schedules', ...args, 'test/features/schedules/jobs'], { DATABASE_URL_JOBS: url })

    test('the CLI lists a schedule, requests a run and rejects an unknown name', async () => {
      const { worker } = start()
      await until(isStored)
      await worker.stop()

      const requested = await holdfast('run', 'tick', '--json')
      await database.query(`update hf.schedule set last_error = 'HF_DB_TIMEOUT', attempts = 2`)
      const [listed, unknown] = await Promise.all([holdfast('list'), holdfast('run', 'tock')])

      assert.match(requested.out, /"outcome": ?"added"/)
      assert.match(
        listed.out,
        /jobs@tick {2}'@yearly' UTC {2}failing[^]*2 attempts[^]*HF_DB_TIMEOUT[^]*declares '@yearly' Europe\/Berlin/,
      )
      assert.match(unknown.errors, /unknown schedule 'tock'. Declared schedules: jobs@tick/)
      assert.deepEqual([requested.code, listed.code, unknown.code], [0, 1, 2])
    })
  })
}
