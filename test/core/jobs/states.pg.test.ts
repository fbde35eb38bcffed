/**
 * Tests the diagram of a job's states in `docs/design/work-queue.md` against real jobs and runs.
 *
 * A trigger records each change of `hf.job.status` while the scenarios run. They change it only through the product.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { job, workflow, type WorkflowStatus } from 'holdfast'
import { z } from 'zod'
import { operatorStore } from '../../../src/core/jobs/store.ts'
import { JOB_STATUSES } from '../../../src/core/model/jobs/job-client.ts'
import { WORKFLOW_STATUSES } from '../../../src/core/model/workflows/workflow-client.ts'
import { JOB_STATUS_SQL } from '../../../src/core/operate/search/job-snapshots.ts'
import { STORED_JOB_STATUSES } from '../../../src/core/operate/search/selection.ts'
import { abandonRun } from '../../../src/core/operate/workflows/end-run.ts'
import { RUN_STATUS_SQL } from '../../../src/core/workflows/status.ts'
import { DESIGN_PAGE, withJobStates } from '../../../tools/schema/job-states-diagram.ts'
import { STATES, TRANSITIONS } from '../../../tools/schema/job-states.ts'
import { COMMAND } from '../../../tools/schema/schema-file.ts'
import { postgres } from '../../support/databases.ts'
import { holdfast } from '../../support/holdfast.ts'
import { script } from '../../support/migrating.ts'
import { database, Gate, JobRig, media, type Release, YEAR } from './rig.ts'

/** Records each change of the stored status, and what users see of each version of a row. */
const RECORD = `
  create table observed (fact text not null);
  create function observe() returns trigger language plpgsql as $$
  begin
    if old.status is distinct from new.status then
      insert into public.observed values (coalesce(old.status, 'new') || ' -> ' || new.status);
    end if;
    insert into public.observed
    select case
      when run_id is null then format('a %s job shows %s', status, ${JOB_STATUS_SQL})
      else format('a %s run shows %s', status, ${RUN_STATUS_SQL})
    end
    from (select new.*) as job
    where status <> 'unmatched';
    return null;
  end $$;
  create trigger observe after insert or update on hf.job for each row execute function observe()`

const DOCUMENTED = new Set([
  ...Object.values(TRANSITIONS)
    .flat()
    .flatMap(([from, to]) => from.map((status) => `${status} -> ${to}`)),
  ...Object.entries(STATES).flatMap(([stored, { ofJob, ofRun }]) => [
    ...ofJob.map((shown) => `a ${stored} job shows ${shown}`),
    ...ofRun.map((shown) => `a ${stored} run shows ${shown}`),
  ]),
])

const RUN = { input: z.string(), id: (id: string) => id } as const
const LATER = { delay: '1h' } as const
const FORCE = { force: true } as const

function throwError(): never {
  throw new Error('The vendor is down.')
}

/** Replaces the running instance by one with this work. */
async function deploy(rig: JobRig, release: Release): Promise<void> {
  await rig.stop()
  await rig.addInstance(release)
}

async function untilRun(rig: JobRig, id: string, status: WorkflowStatus): Promise<void> {
  const { workflows } = holdfast.in(rig.db)
  await rig.time.advanceUntil(async () => {
    const { items } = await workflows.list('*', { status: [status] })
    return items.some((run) => run.id === id)
  })
}

async function succeedAndFail(rig: JobRig): Promise<void> {
  const send = job(media, database, { name: 'send', run() {} })
  const refuse = job(media, database, { name: 'refuse', run: ({ fail }) => fail('Declined.') })
  await deploy(rig, { jobs: [send, refuse] })
  const jobs = rig.outside()

  await rig.until(send, (await jobs.enqueue(send, undefined, { delay: '1s' })).id)
  const { id } = await jobs.enqueue(refuse)
  await rig.until(refuse, id, 'failed')
  await jobs.retry(refuse, id)
  await jobs.cancel(refuse, id)
}

async function leaveOutcomesUnknown(rig: JobRig): Promise<void> {
  const charge = job(media, database, { name: 'charge', retry: ['1h'], run: throwError })
  const payOut = job(media, database, { name: 'pay', retry: { maxAttempts: 1 }, run: throwError })
  await deploy(rig, { jobs: [charge, payOut] })
  const jobs = rig.outside()

  for (const isDue of [false, true]) {
    const { id } = await jobs.enqueue(charge)
    await rig.until(charge, id, 'retrying')
    if (isDue) await jobs.runNow(charge, id)
    await jobs.cancel(charge, id)
    await jobs.cancel(charge, id, FORCE)
  }
  await rig.until(payOut, (await jobs.enqueue(payOut)).id, 'parked')
}

async function waitBehindUniqueKey(rig: JobRig): Promise<void> {
  const sync = job(media, database, {
    name: 'sync',
    onDuplicate: 'replace',
    run: async ({ signal }) => {
      await once(signal, 'abort')
      signal.throwIfAborted()
    },
  })
  await deploy(rig, { jobs: [sync] })
  const jobs = rig.outside()
  const enqueue = async (options = {}): Promise<string> =>
    (await jobs.enqueue(sync, undefined, { uniqueKey: 'all', ...options })).id
  const first = await enqueue()
  await rig.until(sync, first, 'running')

  const second = await enqueue()
  await enqueue(LATER)
  await rig.until(sync, await enqueue(), 'blocked')
  await rig.time.advance(1_000)
  await rig.until(sync, second, 'blocked')
  await jobs.cancel(sync, await enqueue(LATER))
  const third = await enqueue()
  await rig.until(sync, third, 'blocked')
  await jobs.cancel(sync, third)
  await jobs.cancel(sync, first, FORCE)
  await rig.until(sync, first, 'canceled')

  // The next deploy hands this job over.
  await rig.until(sync, await enqueue(), 'running')
}

async function sendEarlyEvents(rig: JobRig): Promise<void> {
  const order = workflow(media, database, {
    ...RUN,
    name: 'order',
    events: { paid: z.string() },
    run: async (w) => void (await w.wait('payment', 'paid', { timeout: '1h' })),
  })
  await deploy(rig, { workflows: [order] })
  const { workflows } = holdfast.in(rig.db)

  for (const id of ['now', 'later']) await workflows.send(order, id, 'paid', 'in full')
  await workflows.start(order, 'now')
  await workflows.start(order, 'later', LATER)
  await untilRun(rig, 'now', 'completed')
}

async function compensateAndRepair(rig: JobRig): Promise<void> {
  const idle = job(media, database, { name: 'idle', run: ({ retryAfter }) => retryAfter('1h') })
  const room = workflow(media, database, {
    ...RUN,
    name: 'room',
    run: (w) =>
      w.step('book', ({ attempt }) => (attempt === 1 ? throwError() : undefined), {
        compensate() {},
      }),
  })
  const trip = workflow(media, database, {
    ...RUN,
    name: 'trip',
    async run(w) {
      await w.child('room', room, 'room')
      await Promise.all([
        w.child('idle', idle, undefined),
        w.sleep('pause', '3s').then(() => w.step('pay', ({ fail }) => fail('Declined.'))),
      ])
    },
  })
  await deploy(rig, { jobs: [idle], workflows: [room, trip] })
  const { workflows } = holdfast.in(rig.db)

  await workflows.start(trip, 'trip')
  await untilRun(rig, 'trip', 'compensated')
  const { reasons } = await workflows.retry(trip, 'trip', { allow: ['compensated', 'duplicate'] })
  assert.deepEqual(reasons, [])
  await untilRun(rig, 'trip', 'compensated')
}

async function rollBack(rig: JobRig): Promise<void> {
  const options = { ...RUN, name: 'trial' }
  const before = workflow(media, database, { ...options, run: (w) => w.sleep('old', '1h') })
  const after = workflow(media, database, { ...options, run: (w) => w.sleep('new', '1h') })
  await deploy(rig, { workflows: [before] })
  await deploy(rig, { workflows: [after] })
  await holdfast.in(rig.db).workflows.start(after, 'trial')
  await untilRun(rig, 'trial', 'waiting')

  await deploy(rig, { workflows: [before] })
  await untilRun(rig, 'trial', 'parked')
  await deploy(rig, { workflows: [after] })
  await untilRun(rig, 'trial', 'waiting')
}

async function abandon(rig: JobRig): Promise<void> {
  using gate = new Gate()
  const stuck = workflow(media, database, {
    ...RUN,
    name: 'stuck',
    run: (w) => w.step('hang', () => gate.pass()),
  })
  await deploy(rig, { workflows: [stuck] })
  await holdfast.in(rig.db).workflows.start(stuck, 'stuck')
  await rig.time.advanceThrough(gate.reached)

  await abandonRun(operatorStore(rig.db), { name: 'stuck', id: 'stuck' }, { actor: 'ann' })
}

async function missOccurrences(rig: JobRig): Promise<void> {
  const bill = job(media, database, { name: 'bill', run() {} })
  const close = workflow(media, database, { name: 'close', id: () => 'unused', async run() {} })
  const yearly = { cron: '@yearly', maxCatchUp: 1 }
  const { jobs, workflows } = holdfast.in(rig.db)
  await rig.stop()
  await jobs.schedule(bill, 'yearly', yearly)
  await workflows.schedule(close, 'yearly', yearly)
  await rig.db.query(`update hf.job_schedule set slot_at = '${YEAR - 2}-01-01Z', next_at = now()`)

  await deploy(rig, { jobs: [bill], workflows: [close] })
  await rig.time.advanceUntil(async () => {
    const failed = { status: ['failed'] } as const
    const counts = [await jobs.count(bill, failed), await workflows.count(close, failed)]
    return counts.every(({ count }) => count === 1)
  })
}

const SCENARIOS = [
  succeedAndFail,
  leaveOutcomesUnknown,
  waitBehindUniqueKey,
  sendEarlyEvents,
  compensateAndRepair,
  rollBack,
  abandon,
  missOccurrences,
]

test('the page has the current diagram', () => {
  const page = readFileSync(DESIGN_PAGE, 'utf8')

  assert.ok(page === withJobStates(page), `${DESIGN_PAGE} is out of date. Run \`${COMMAND}\`.`)
})

test('the diagram has every status that is stored or shown', () => {
  const states = Object.values(STATES)

  assert.deepEqual(new Set(Object.keys(STATES)), new Set([...STORED_JOB_STATUSES, 'unmatched']))
  assert.deepEqual(new Set(states.flatMap(({ ofJob }) => ofJob)), new Set(JOB_STATUSES))
  assert.deepEqual(new Set(states.flatMap(({ ofRun }) => ofRun)), new Set(WORKFLOW_STATUSES))
})

test('real jobs and runs make exactly the changes of the diagram, and show the statuses of its table', async () => {
  await using rig = await JobRig.open(postgres, { workflows: [] }, 0)
  await script(rig.db, RECORD)

  for (const scenario of SCENARIOS) await scenario(rig)
  await rig.stop()

  const { rows } = await rig.db.query<{ fact: string }>('select distinct fact from observed')
  const observed = new Set(rows.map(({ fact }) => fact))
  const problems = [
    ...Array.from(observed.difference(DOCUMENTED), (fact) => `Not in the diagram: ${fact}`),
    ...Array.from(DOCUMENTED.difference(observed), (fact) => `In no scenario: ${fact}`),
  ]
  const fix = `Correct the scenarios or tools/schema/job-states.ts, and run \`${COMMAND}\`.`
  assert.ok(problems.length === 0, [...problems, fix].join('\n'))
})
