/** Trouble with the database repeats the commit of a job, and never its function. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, type SqlExecutor } from 'holdfast'
import { withTableLock } from '../../support/table-lock.ts'
import {
  database,
  defaults,
  log,
  mail,
  range,
  type SimulatedJobs,
  simulateJobs,
  sleep,
} from './simulated-rig.ts'
import { byLevel } from '../../support/level.ts'

const COMPLETED = `status = 'completed' and failures = 0 and crashes = 0`

/** Enqueues ten jobs, of which the odd ones use `complete`, and causes trouble once they are running. */
async function assertEachRunsOnce(
  trouble: (rig: SimulatedJobs) => Promise<void>,
  inCommit?: (tx: SqlExecutor) => Promise<unknown>,
): Promise<void> {
  let runs = 0
  const send = job(mail, database, {
    ...defaults,
    async run({ input, complete, signal }) {
      runs += 1
      await sleep(2_000, undefined, { signal })
      if (input % 2 === 0) return undefined
      return complete(async ({ tx }) => {
        await log(tx, input)
        await inCommit?.(tx)
      })
    },
  })
  await simulateJobs(send, async (rig) => {
    await rig.enqueue(range(10))
    await sleep(1_000)
    assert.equal(runs, 10)
    await trouble(rig)
    await sleep(20_000)
    assert.deepEqual([runs, await rig.count(COMPLETED)], [10, 10])
    assert.deepEqual(await rig.lines(), ['1', '3', '5', '7', '9'])
  })
}

for (const seconds of byLevel({ push: [20], full: [2, 11, 40] }))
  test(`jobs that end in an outage of ${seconds} seconds run once`, () =>
    assertEachRunsOnce(({ cluster }) => cluster.restartDatabase(() => sleep(seconds * 1_000))))

test('jobs that end while the database does not respond run once', () =>
  assertEachRunsOnce(({ cluster }) =>
    cluster.isolateDatabase(() => sleep(byLevel({ push: 20_000, full: 40_000 }))),
  ))

for (const table of ['log', 'hf.job'])
  test(`jobs that end while ${table} is locked for longer than a lease run once`, () =>
    assertEachRunsOnce(({ cluster }) => withTableLock(cluster.db, table, () => sleep(20_000))))

test('jobs whose commits keep deadlocking run once', async () => {
  let isDeadlocking = true
  await assertEachRunsOnce(
    async (rig) => {
      await sleep(8_000)
      assert.equal(await rig.count(`status = 'running' and error like '%deadlock%'`), 5)
      isDeadlocking = false
    },
    async (tx) => isDeadlocking && tx.query('do $$ begin raise deadlock_detected; end $$'),
  )
})

test('jobs whose COMMIT responses are lost run and write once', (t) =>
  assertEachRunsOnce(async ({ cluster: { server } }) => {
    const [completing, committed] = [new Set<object>(), new Set<object>()]
    server.hooks = {
      onError: () => {},
      onStatement(session, { text }) {
        if (text.includes(`status = 'completed'`) && completing.size < 10) completing.add(session)
        if (completing.has(session) && session.status === 'idle') committed.add(session)
      },
    }
    const respond: typeof server.replication.respond = (session, response) =>
      committed.has(session) ? response.fail() : response.send()
    t.mock.method(server.replication, 'respond', respond)
    await sleep(5_000)
    assert.equal(committed.size, 10)
  }))

test('jobs that find the pool exhausted run once', async () => {
  let runs = 0
  let isSlow = true
  const send = job(mail, database, {
    ...defaults,
    run({ complete }) {
      runs += 1
      return complete(() => sleep(isSlow ? 40_000 : 0), { timeout: '60s' })
    },
  })
  await simulateJobs(send, async (rig) => {
    await rig.enqueue(range(12))
    await sleep(35_000)
    isSlow = false
    assert.ok((await rig.count('error is not null')) > 0)
    await sleep(15_000)
    assert.deepEqual([runs, await rig.count(COMPLETED)], [12, 12])
  })
})

test('an outage that is shorter than the lease does not abort a running job', async () => {
  const send = job(mail, database, {
    ...defaults,
    run: ({ signal }) => sleep(20_000, undefined, { signal }),
  })
  await simulateJobs(send, async (rig) => {
    await rig.enqueue([0])
    await sleep(1_000)
    await rig.cluster.restartDatabase(() => sleep(11_000))
    await sleep(9_000)
    assert.equal(await rig.count(COMPLETED), 1)
  })
})

for (const other of ['busy', 'idle', 'new'])
  test(`after an outage that is longer than the lease, an instance that is ${other} takes no job over`, async () => {
    let runs = 0
    const send = job(mail, database, {
      ...defaults,
      concurrency: { perInstance: 1 },
      run() {
        runs += 1
        return sleep(45_000)
      },
    })
    const jobs = other === 'busy' ? 2 : 1
    const script = async (rig: SimulatedJobs): Promise<void> => {
      const { cluster } = rig
      await cluster.stop(1)
      await rig.enqueue(range(jobs))
      if (other !== 'new') await cluster.start(1)
      await sleep(10_000)
      assert.equal(runs, jobs)
      await cluster.restartDatabase(async () => {
        await sleep(20_000)
        // The renewals lose the race against the other instance's poll.
        cluster.instance(0).pause(3_000)
      })
      await cluster.start(1)
      await sleep(20_000)
      assert.deepEqual([runs, await rig.count(COMPLETED)], [jobs, jobs])
    }
    await simulateJobs(send, script, { instances: 2 })
  })

for (const ending of ['throws', 'fails', 'hangs'])
  for (const hasOnFailed of byLevel({ push: [ending !== 'throws'], full: [false, true] }))
    test(`the last attempt ${ending} in an outage, and is recorded afterward${hasOnFailed ? ' with onFailed' : ''}`, async () => {
      let runs = 0
      const send = job(mail, database, {
        ...defaults,
        timeout: '3s',
        retry: { maxAttempts: 1 },
        ...(hasOnFailed && { onFailed: ({ tx }: { tx: SqlExecutor }) => log(tx, 'failed') }),
        async run({ fail }) {
          runs += 1
          await sleep(ending === 'hangs' ? 50_000 : 2_000)
          if (ending !== 'fails') throw new Error('rejected')
          return fail('rejected')
        },
      })
      const script = async (rig: SimulatedJobs): Promise<void> => {
        await rig.enqueue([0])
        await sleep(1_000)
        await rig.cluster.restartDatabase(() => sleep(45_000))
        await sleep(10_000)
        const status = ending === 'fails' ? 'failed' : 'parked'
        assert.deepEqual([runs, await rig.count(`status = '${status}' and failures = 1`)], [1, 1])
        assert.deepEqual(await rig.lines(), hasOnFailed && status === 'failed' ? ['failed'] : [])
      }
      await simulateJobs(send, script, { allowed: /rejected|`timeout`/ })
    })
