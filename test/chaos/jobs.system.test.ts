/**
 * Three real workers run thousands of jobs, while one is killed and another is paused beyond its leases.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempDisposableSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { entries } from '../core/jobs/rig.ts'
import { byLevel } from '../support/level.ts'
import { NODE_FLAGS } from '../support/node-options.ts'
import { endless, LIMITS, pay } from './jobs-process.ts'
import { eventually } from '../support/eventually.ts'
import { readLog } from '../conformance/work-queue/rig.ts'
import { startRealTimeWorker } from '../core/jobs/real-time-worker.ts'

const JOBS = byLevel({ push: 1_000, full: 10_000 })

/** Records the leases that are held when a claim commits. */
const OBSERVE_CLAIMS = `
  create table peak (total int, per_key int);
  create function observe() returns trigger language plpgsql as $$ begin
    insert into public.peak select sum(n), max(n) from (
      select count(*) as n from hf.job where status = 'running' and name = 'pay' group by key) as keys;
    return null;
  end $$;
  create trigger observe after update of started_at on hf.job execute function observe()`

test('each job completes once within its limits, and a canceled one never runs again', async (t) => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'holdfast-jobs-'))
  const file = join(folder.path, 'starts')
  const startsOf = (name: string): number[][] =>
    readFileSync(file, { encoding: 'utf8', flag: 'a+' })
      .split('\n')
      .filter((line) => line.startsWith(name))
      .map((line) => line.split(' ').slice(1).map(Number))
  await using rig = await startRealTimeWorker({ jobs: [pay, endless] })
  await rig.stop()
  await rig.db.transaction({ timeoutMs: 50_000 }, (tx) => tx.script(OBSERVE_CLAIMS))
  const count = async (from: string): Promise<number> =>
    (await rig.db.query<{ n: number }>(`select count(*)::int as n from ${from}`)).rows[0]?.n ?? 0
  const startWorker = async (): Promise<ChildProcess> => {
    const child = fork(new URL('jobs-process.ts', import.meta.url), [rig.url, file], {
      execArgv: [...NODE_FLAGS],
    })
    t.after(() => child.kill('SIGKILL'))
    assert.equal((await Promise.race([once(child, 'message'), once(child, 'exit')]))[0], 'ready')
    return child
  }
  const workers = await Promise.all([1, 2, 3].map(startWorker))
  const { id } = await rig.jobs.enqueue(endless, '')
  const [pid] = await eventually(() => startsOf('endless')[0] ?? false)
  for (let from = 0; from < JOBS; from += 1_000)
    await rig.jobs.enqueueMany(
      pay,
      entries(1_000, (index) => String(from + index)),
    )

  const paused = await eventually(
    () =>
      workers.find((each) => each.pid !== pid && each.pid === startsOf('pay').at(-1)?.[0]) ?? false,
  )
  paused.kill('SIGSTOP')
  workers.find((each) => each.pid === pid)?.kill('SIGKILL')
  assert.equal(await rig.jobs.cancel(endless, id), 'canceled')
  await startWorker()
  await eventually(async () => (await rig.jobs.get(endless, id))?.status === 'canceled')
  await eventually(
    async () =>
      (await count(
        `hf.job where status = 'running' and started_at < now() - interval '10 seconds'`,
      )) === 0,
  )
  paused.kill('SIGCONT')
  for (let done = 0; done <= JOBS; done += 500)
    await eventually(async () => (await count('log')) >= done)
  await eventually(async () => (await count('hf.job where expires_at is null')) === 0)

  const lines = await readLog(rig.db)
  assert.deepEqual([lines.length, new Set(lines).size, startsOf('endless').length], [JOBS, JOBS, 1])
  const { concurrency, rate } = LIMITS
  assert.ok((await count('peak')) > 0)
  assert.equal(
    await count(`peak where total > ${concurrency.max} or per_key > ${concurrency.maxPerKey}`),
    0,
  )
  const times = startsOf('pay')
    .map(([, ms = 0]) => ms)
    .toSorted((a, b) => a - b)
  // The pause can separate the start of one function from its first line.
  assert.ok(times.every((ms, index) => (times[index + rate.max + 1] ?? Infinity) - ms >= 500))
})
