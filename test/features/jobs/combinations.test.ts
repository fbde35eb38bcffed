/**
 * Jobs and children together with deploys, retention and stricter isolation.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { job, workflow, service, sharded } from 'holdfast'
import { getWorkflow, startWorkflow } from 'holdfast/node'
import { z } from 'zod'
import { migrate } from '../../../packages/holdfast/src/db/index.ts'
import { JOB_TABLE } from '../../../packages/holdfast/src/features/jobs/worker.ts'
import { poll, purge } from '../../../packages/holdfast/src/execution/work/poll.ts'
import { CANCEL_SQL } from '../../../packages/holdfast/src/execution/work/index.ts'
import { retryWorkflow } from '../../../packages/holdfast/src/features/workflows/index.ts'
import { purgeExpired } from '../../../packages/holdfast/src/features/workflows/retention.ts'
import { findUnassignedProblems } from '../../../packages/holdfast/src/features/sharding/routing/index.ts'
import { ALL_FEATURES } from '../../support/all-features.ts'
import { engines } from '../../support/databases.ts'
import { defaults as common } from '../workflows/rig.ts'
import { database, defaults, eventually, JobRig, log, media, until } from './rig.ts'

/** A parent that sleeps once a child workflow and a job have completed. */
function declareFamily(stepName: string) {
  const child = workflow(media, database, {
    ...common,
    name: 'child',
    steps: (steps) =>
      steps.local(stepName, ({ tx }) => log(tx, 'do'), { compensate: ({ tx }) => log(tx, 'undo') }),
  })
  const parent = workflow(media, database, {
    ...common,
    steps: (steps) =>
      steps
        .child('book', child, { input: ({ state }) => state })
        .run('mark', ({ complete }) => complete(({ tx }) => log(tx, 'mark')))
        .sleep('linger', '1h'),
  })
  return [parent, child] as const
}

for (const engine of engines) {
  suite(`jobs with other features on ${engine.name}`, () => {
    test('a fan-out continues after a deploy that renames the field of its cursor', async () => {
      const ran: unknown[] = []
      const declare = (field: string, version: number) => {
        const item = job(media, database, {
          ...defaults,
          input: z.object({ [field]: z.int() }),
          ...(version === 2 && {
            version,
            upcast: { 1: (old) => ({ m: z.object({ n: z.int() }).parse(old).n }) },
          }),
          run: ({ input, retryAfter }) =>
            input['n'] === 2 ? retryAfter('100ms') : void ran.push(input[field]),
        })
        const flow = workflow(media, database, {
          ...common,
          steps: (steps) =>
            steps.fanOut('all', item, {
              concurrency: 1,
              items: ({ after }) =>
                after?.[field] === 3 ? [] : [{ [field]: (after?.[field] ?? 0) + 1 }],
            }),
        })
        return { jobs: [item], workflows: [flow] as const }
      }
      const [before, after] = [declare('n', 1), declare('m', 2)]
      await using rig = await JobRig.open(engine, before)
      await rig.handle(({ workflows }) => workflows.start(before.workflows[0], { id: 'a' }))
      await eventually(() => rig.count('postponed') > 0)
      await rig.stop()
      await rig.addInstance(after)
      await until(rig, after.workflows[0], 'a', 'completed')
      assert.deepEqual(ran, [1, 2, 3])
    })

    test('a fan-out waits during a rollback to a release that cannot read its cursor', async () => {
      let isOpen = false
      const declare = (version: number) => {
        const item = job(media, database, {
          ...defaults,
          ...(version === 2 && { version, upcast: { 1: (old) => old } }),
          run: ({ retryAfter }) => (isOpen ? undefined : retryAfter('100ms')),
        })
        const flow = workflow(media, database, {
          ...common,
          retry: { ...common.retry, maxAttempts: 1 },
          steps: (steps) =>
            steps.fanOut('all', item, {
              concurrency: 2,
              items: ({ after }) => (after ? [] : ['a']),
            }),
        })
        return { jobs: [item], workflows: [flow] as const }
      }
      const newer = declare(2)
      await using rig = await JobRig.open(engine, newer)
      await rig.handle(({ workflows }) => workflows.start(newer.workflows[0], { id: 'a' }))
      await eventually(() => rig.count('postponed') > 0)
      await rig.stop()
      await rig.db.query('select hf.wake_parent(parent) from hf.job')
      await rig.addInstance(declare(1))
      await eventually(() =>
        rig.telemetry.some(
          (each) => each.type === 'workflow' && /delayed|compensated/.test(each.change),
        ),
      )
      await rig.stop()
      assert.equal((await getWorkflow(rig.db, newer.workflows[0], 'a'))?.status, 'running')
      isOpen = true
      await rig.addInstance(newer)
      await until(rig, newer.workflows[0], 'a', 'completed')
    })

    test('neither retention nor a deploy takes a completed child from its parent', async () => {
      const family = declareFamily('book')
      await using rig = await JobRig.open(engine, { workflows: family })
      const countAfterPurge = async () => {
        await rig.db.query(`update hf.workflow set expires_at = now() where name = 'child'`)
        await rig.db.query('update hf.job set expires_at = now()')
        await Promise.all([purge(rig.db, JOB_TABLE, -Infinity), purgeExpired(rig.db)])
        return (
          await rig.db.query(
            `select name from hf.job union all select name from hf.workflow where name = 'child'`,
          )
        ).rows.length
      }
      await rig.handle(({ workflows }) => workflows.start(family[0], { id: 'a' }))
      await eventually(() => rig.count('completed') > 0)
      await rig.stop()
      assert.equal(await countAfterPurge(), 2)
      await assert.rejects(
        rig.addInstance({ workflows: declareFamily('reserve') }),
        /workflow 'child'/,
      )

      await rig.addInstance({ workflows: family })
      await rig.handle(({ workflows }) => workflows.cancel(family[0], 'a'))
      await until(rig, family[0], 'a', 'compensated')
      await rig.stop()
      assert.deepEqual(await rig.lines(), ['do', 'mark', 'undo'])
      assert.equal(await countAfterPurge(), 0)
    })

    test('work that a restore repeats has the same idempotency keys, and no two jobs share one', async () => {
      const keys: string[] = []
      const run = ({ idempotencyKey }: { idempotencyKey: string }) => void keys.push(idempotencyKey)
      const item = job(media, database, { ...defaults, run })
      const child = workflow(media, database, {
        ...common,
        name: 'child',
        steps: (steps) => steps.run('own', run),
      })
      const flow = workflow(media, database, {
        ...common,
        steps: (steps) =>
          steps
            .run('own', run, { compensate: run })
            .child('workflow', child, { input: ({ state }) => state })
            .child('job', item, { input: () => 'a' })
            .fanOut('all', item, {
              concurrency: 2,
              items: ({ after }) => (after ? [] : ['a', 'a']),
            })
            .local('stop', ({ abort }) => abort('stop')),
      })
      const release = { jobs: [item], workflows: [flow, child] }
      await using rig = await JobRig.open(engine, release)
      await rig.stop()
      await startWorkflow(rig.db, flow, { id: 'a' })
      for (const tenant of ['one', 'two'])
        await rig.outside(tenant).schedule(item, 'id', { cron: '@yearly', input: 'a' })
      await rig.db.query('create table backup as table hf.workflow')
      const restoreAndRun = async () => {
        await rig.db.query('truncate hf.workflow, hf.workflow_step, hf.job')
        await rig.db.query('insert into hf.workflow table backup')
        await rig.db.query(
          `update hf.job_schedule set slot_at = '2020-01-01Z', next_at = now(), last_slot_at = null`,
        )
        await rig.addInstance(release)
        await eventually(() => keys.length === 8)
        await rig.stop()
        return new Set(z.array(z.uuid()).parse(keys.splice(0)))
      }
      const first = await restoreAndRun()
      assert.equal(first.size, 8)
      assert.deepEqual(await restoreAndRun(), first)
    })

    test('the first move is refused if it would separate a child from its parent', async () => {
      const family = declareFamily('book')
      await using rig = await JobRig.open(engine, { workflows: family })
      await rig.handle(({ workflows }) => workflows.start(family[0], { id: 'a' }))
      await until(rig, family[1], 'a', 'completed')
      await rig.stop()
      await migrate(rig.db, [], ALL_FEATURES)
      const db = sharded(database, { tables: { log: 'line' }, shards: ['a'] })
      const findProblems = (keyOf: (name: string) => string) => {
        const workflows = family.map(({ name }) =>
          workflow(media, db, {
            ...common,
            name,
            shardBy: () => keyOf(name),
            steps: (steps) => steps.sleep('linger', '1h'),
          }),
        )
        return findUnassignedProblems({
          service: service(media, db, { workflows, handlers: {}, shardBy: {} }),
          database: rig.db,
        })
      }
      assert.deepEqual(await findProblems(() => 'same'), [])
      assert.match((await findProblems((name) => name)).join(), /its parent 'trip'/)
    })

    test('a function cannot overwrite what a parallel step has changed', async () => {
      const changed = Promise.withResolvers<void>()
      const flow = workflow(media, database, {
        ...common,
        steps: (steps) =>
          steps.parallel('both', [
            (one) =>
              one.run('slow', ({ state }) => changed.promise.then(() => ({ n: state.n + 1 }))),
            (other) =>
              other
                .run('fast', ({ state }) => ({ n: state.n + 1 }))
                .local('tell', () => changed.resolve()),
          ]),
      })
      await using rig = await JobRig.open(engine, { workflows: [flow] })
      await rig.handle(({ workflows }) => workflows.start(flow, { id: 'a' }))
      const { failure } = await until(rig, flow, 'a', 'compensated')
      assert.match(failure?.message ?? '', /'slow' has changed 'n'/)
    })

    test('under serializable, the lease covers `complete`, and conflicts repeat nothing else', async () => {
      const db = { ...database, isolation: 'serializable' } as const
      let [runs, conflicts] = [0, 0]
      const encode = job(media, db, {
        ...defaults,
        run({ complete }) {
          runs += 1
          return complete(
            async ({ tx }) => {
              if ((conflicts += 1) < 12)
                await tx.query(`do $$ begin raise serialization_failure; end $$`)
              const { rows } = await tx.query(
                `select 1 from hf.job where wake_at > now() + interval '40 seconds'`,
              )
              await log(tx, `${rows.length} extended`)
            },
            { timeout: '60s' },
          )
        },
      })
      await using rig = await JobRig.open(engine, { jobs: [encode], db })
      await rig.enqueue(encode, 'a')
      await eventually(() => rig.count('completed') > 0)
      assert.deepEqual([runs, await rig.lines()], [1, ['1 extended']])
    })

    test('an old release that parks a job uses up neither its rate nor its key', async () => {
      const options = {
        ...defaults,
        rate: { maxPerKey: 1, per: '1h' },
        onDuplicate: 'replace',
        run() {},
      } as const
      const newer = job(media, database, { ...options, version: 2, upcast: { 1: (old) => old } })
      await using rig = await JobRig.open(engine, { jobs: [job(media, database, options)] })
      await rig.outside().enqueue(newer, 'old', { uniqueKey: 'k' })
      await eventually(() => rig.count('parked') > 0)
      await rig.stop()
      assert.equal((await rig.outside().enqueue(newer, 'new', { uniqueKey: 'k' })).isNew, false)
      await rig.addInstance({ jobs: [newer] })
      await eventually(() => rig.count('completed') > 0)
    })

    test("a change from 'ignore' to 'replace' loses no input", async () => {
      const older = job(media, database, { ...defaults, run: ({ retryAfter }) => retryAfter('1h') })
      const newer = job(media, database, { ...defaults, onDuplicate: 'replace', run() {} })
      await using rig = await JobRig.open(engine, { jobs: [older] })
      await rig.outside().enqueue(older, 'old', { uniqueKey: 'k' })
      await eventually(() => rig.count('postponed') > 0)
      assert.equal((await rig.outside().enqueue(newer, 'new', { uniqueKey: 'k' })).isNew, true)
    })

    test('a suspect that cannot start holds up its tenant for only a minute', async () => {
      const encode = job(media, database, { ...defaults, run() {} })
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      await rig.stop()
      await rig.outside('acme').enqueue(encode, 'a')
      const countHeldAfter = async (wait: string) => {
        await rig.db.query('update hf.job set crashes = 3, wake_at = now() - $1::text::interval', [
          wait,
        ])
        return (
          await poll(rig.db, 'job', {
            names: [encode.name],
            fromMs: -Infinity,
            worker: 'a',
            running: [],
            mayTakeOver: true,
          })
        ).heldAccounts.length
      }
      assert.deepEqual([await countHeldAfter('0s'), await countHeldAfter('61s')], [1, 0])
    })

    test('an operator can retry a pivot whose job was canceled', async () => {
      let isOpen = false
      const flow = workflow(media, database, {
        ...common,
        steps: (steps) =>
          steps.runPivot('pay', ({ retryAfter }) => (isOpen ? undefined : retryAfter('1h'))),
      })
      await using rig = await JobRig.open(engine, { workflows: [flow] })
      await rig.handle(({ workflows }) => workflows.start(flow, { id: 'a' }))
      await eventually(() => rig.count('postponed') > 0)
      await rig.db.query(`update hf.job set ${CANCEL_SQL}`)
      await until(rig, flow, 'a', 'stuck')
      isOpen = true
      await retryWorkflow(rig.db, { name: flow.name, id: 'a' }, { actor: 'test' })
      await until(rig, flow, 'a', 'completed')
    })

    test('the first error after a long wait is retried', async () => {
      let runs = 0
      const encode = job(media, database, {
        ...defaults,
        retry: { maxDuration: '100ms', maxDelay: '10ms' },
        run: ({ retryAfter }) =>
          (runs += 1) === 1 ? retryAfter('200ms') : assert.notEqual(runs, 2),
      })
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      await rig.enqueue(encode, 'a')
      await eventually(() => rig.count('completed') > 0)
    })
  })
}
