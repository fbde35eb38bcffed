/**
 * J6: after a rename or a partial deploy, no worker runs the waiting work. The tests run in virtual time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, schedule, workflow } from 'holdfast'
import { z } from 'zod'
import { readGauges } from '../../src/services/metrics/gauges.ts'
import { OrphanMonitor } from '../../src/core/worker/orphan-monitor.ts'
import { workerSystem } from '../../src/services/model/worker-system.ts'
import { sleep } from '../core/jobs/simulated-rig.ts'
import { runScript, type ScriptedCluster } from '../support/scripted-simulation.ts'
import { workOn } from '../support/standalone-work.ts'

const input = z.string()
const mailReceipt = job({ name: 'mailReceipt', input, run() {} })
const resize = job({ name: 'resize', input, run() {} })
const resizeV2 = job({ name: 'resize', input, version: 2, upcast: { 1: String }, run() {} })
const trial = workflow({ name: 'trial', input, id: (id) => id, run: (w) => w.sleep('end', '3s') })
const digest = schedule({ name: 'digest', cron: '* * * * *', run: () => {} })

const previous = { jobs: [mailReceipt, resizeV2], workflows: [trial], schedules: [digest] }
const current = workerSystem({
  jobs: [job({ name: 'sendReceipt', input, run() {} }), resize],
  workflows: [workflow({ name: 'freeTrial', input, id: (id) => id, async run() {} })],
})

/** The simulator would skip the searches during one long sleep. */
async function wait(seconds: number): Promise<void> {
  for (let passed = 0; passed < seconds; passed += 5) await sleep(5_000)
}

async function countUnfinished({ db }: ScriptedCluster): Promise<number> {
  return (await db.query(`select id from hf.job where status <> 'completed'`)).rowCount
}

/** Leaves work of the previous release behind, runs `check`, and then brings that release back. */
function withOrphans(check: (cluster: ScriptedCluster) => Promise<void>): Promise<void> {
  return runScript(current, {}, async (cluster) => {
    const worker = await cluster.startWorker(previous)
    const { jobs, workflows } = workOn(cluster.db, previous)
    for (const each of previous.jobs) await jobs.enqueue(each, 'a', { delay: '3s' })
    await workflows.start(trial, 'a')
    await worker.drain()
    await cluster.db.query('update hf.job_schedule set next_at = now()')
    await wait(95)

    assert.equal(await countUnfinished(cluster), 3)
    await check(cluster)

    await cluster.startWorker(previous)
    await wait(10)
    assert.equal(await countUnfinished(cluster), 0)
  })
}

test('without the search, the work waits and nothing says so', async (t) => {
  t.mock.method(OrphanMonitor.prototype, 'start', () => {})
  await withOrphans(async ({ errors }) => assert.deepEqual(errors, []))
})

test('with the search, each kind of work is logged once and counted', async () => {
  await withOrphans(async (cluster) => {
    await wait(30)

    assert.deepEqual(
      cluster.errors
        .map((line) => /no live worker declares (.+?) \(1 due/.exec(line)?.[1] ?? line)
        .toSorted(),
      [
        "the job 'mailReceipt'",
        "the schedule 'digest'",
        "the workflow 'trial'",
        "version 2 of the job 'resize'",
      ],
    )
    assert.match(
      cluster.errors.join(),
      /Start a worker .* `delete from hf.job_schedule where name = '@digest'`/,
    )
    const gauges = readGauges(current, [await cluster.inspect(0)], [])
    assert.deepEqual(
      gauges
        .filter(({ metric }) => metric === 'orphanedWork')
        .map(({ labels, value }) => `${labels.queue} ${value}`),
      ['@digest 1', 'mailReceipt 1', 'resize 1', 'workflow:trial 1'],
    )
  })
})

test("another program's backlog is not reported, even across its restart", async () => {
  const limited = job({ name: 'export', input, rate: { max: 1, per: '1h' }, run() {} })
  const other = { jobs: [limited] }
  await runScript(current, {}, async (cluster) => {
    const worker = await cluster.startWorker(other)
    for (const each of ['a', 'b']) await workOn(cluster.db, other).jobs.enqueue(limited, each)
    await wait(25)
    // The search after 60 seconds finds no worker, and the next ones find its replacement.
    await worker.drain()
    await wait(40)
    await cluster.startWorker(other)
    await wait(90)

    assert.deepEqual([await countUnfinished(cluster), cluster.errors], [1, []])
    await cluster.db.query('delete from hf.job')
  })
})
