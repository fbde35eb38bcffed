/** Leaves work unfinished in a database, and finishes it. As a program, it does the former and then crashes. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { startWorker } from 'holdfast'
import { serve } from 'holdfast/services'
import { runCli } from '../../support/command-line.ts'
import { eventually } from '../../support/eventually.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { LOOKALIKES, payload, send, stage } from './effects.ts'
import { shop } from './services/system.ts'
import { approval, booking, digest, encode, essay, mail, onboarding, trial } from './worker/jobs.ts'

/**
 * The only statement here that depends on Holdfast's current tables. A schedule of 0.4 or earlier keeps the slots that
 * have passed since the recording as failed work.
 */
const UNFINISHED = `
  select name, status, error from hf.job
  where status <> 'completed' and error_code is distinct from 'HF_SCHEDULE_MISSED'
  union all select name, 'schedule', error from hf.job_schedule
  union all select name, status, error from hf_orders.job where status <> 'completed'
  union all select 'event', status, error from hf_orders.waiting_event
  union all select 'event', 'unsent', null from hf_orders.outbox`

const HALF_DONE = [
  'digest schedule',
  'encode ready',
  'encode running',
  'event blocked',
  'event parked',
  'event scheduled',
  'event unsent',
  'invoice running',
  'mail failed',
  'mail scheduled',
  'mail scheduled',
  'workflow:approval scheduled',
  'workflow:booking scheduled',
  'workflow:checkout scheduled',
  'workflow:essay ready',
  'workflow:onboarding scheduled',
  'workflow:trial scheduled',
]

async function start(url: string) {
  stage.url = url
  const environment = {
    DATABASE_URL: url,
    PORT: '0',
    HOLDFAST_PUBLIC_TIMEOUT_MS: '30000',
    HOLDFAST_LOG_OUTPUT: 'none',
  }
  await using stack = new AsyncDisposableStack()
  const work = {
    jobs: [mail, encode, digest],
    workflows: [trial, approval, onboarding, booking, essay],
  }
  const worker = stack.adopt(await startWorker({ ...work, environment }), (each) => each.drain())
  const { origin } = stack.adopt(await serve(shop, { environment }), (each) => each.drain())
  return Object.assign(stack.move(), { worker, origin })
}

async function leaveWork(url: string): Promise<void> {
  stage.isRecording = true
  await queryOnce(url, 'create table effect (line text not null)')
  const { worker, origin } = await start(url)
  const { jobs, workflows } = worker
  await jobs.enqueue(encode, { id: 'crashed', extra: LOOKALIKES })
  await waitForEffect('encode crashed: sent')
  await jobs.enqueue(encode, { id: 'ready', '~bigint': '1' })
  await jobs.enqueue(mail, payload('delayed', LOOKALIKES), { delay: '1h' })
  await jobs.enqueue(mail, payload('retrying'), { uniqueKey: 'ada' })
  await jobs.enqueue(mail, payload('failed'))
  await jobs.enqueue(mail, payload('completed', LOOKALIKES))
  await jobs.schedule(digest, 'ada', {
    cron: '0 * * * *',
    missed: 'latest',
    input: { ...payload('ada', LOOKALIKES), cents: '5' },
  })
  await workflows.start(trial, payload('ada', LOOKALIKES))
  await workflows.send(trial, 'ada', 'noted', payload('note', LOOKALIKES))
  await workflows.start(onboarding, payload('ada', LOOKALIKES))
  await workflows.start(booking, payload('trip'))
  await workflows.start(essay, payload('essay'), { tenant: 'acme' })
  await waitForEffect('essay: draft')
  await placeOrder(origin)
  await waitForEffect('ledger invoice: charged')
  await waitForWork(HALF_DONE)
}

/** Migrates a recorded database and finishes its work. Returns all effects, in alphabetical order. */
export async function finishWork(url: string): Promise<readonly string[]> {
  {
    await using running = await start(url)
    const { jobs, workflows } = running.worker
    // These two repeat what the recorded version has accepted.
    await placeOrder(running.origin)
    await workflows.start(trial, payload('ada', LOOKALIKES))
    await workflows.send(approval, 'ada', 'approved', 'grace')
    // The key of a job that the application has enqueued is its ID.
    const [, id = ''] = (await waitForEffect('mail completed: sent')).split("'")
    await send('mail completed: result', (await jobs.get(mail, id))?.result)
    await operate('worker', 'jobs retry mail --all --status failed --yes')
    await operate('services', 'dead-letters redrive --code HF_HANDLER_FAILED --yes')
    await operate(
      'services',
      'schedules backfill fees --from 2019-12-31T00:00Z --to 2020-01-02T00:00Z --allow duplicate',
    )
    await waitForWork([])
  }
  return readEffects()
}

async function placeOrder(origin: string): Promise<void> {
  const order = payload('order', LOOKALIKES)
  const response = await fetch(`${origin}/orders`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'idempotency-key': 'the-first-order-of-ada' },
    body: JSON.stringify(order),
  })
  const body = await response.text()
  assert.ok(response.ok, body)
  await send('order: response', body)
}

async function operate(project: string, command: string): Promise<void> {
  const folder = join(import.meta.dirname, project)
  const { code, out, errors } = await runCli(
    command.split(' '),
    { DATABASE_URL: stage.url },
    folder,
  )
  assert.equal(code, 0, out + errors)
}

async function readEffects(): Promise<readonly string[]> {
  const rows = await queryOnce<{ line: string }>(stage.url, 'select line from effect')
  return rows.map(({ line }) => line).toSorted()
}

async function waitForEffect(what: string): Promise<string> {
  return eventually(
    async () => (await readEffects()).find((line) => line.startsWith(what)) ?? assert.fail(what),
  )
}

async function waitForWork(expected: readonly string[]): Promise<void> {
  await eventually(async () => {
    const rows = await queryOnce<{ name: string; status: string }>(stage.url, UNFINISHED)
    const found = rows.map(({ name, status }) => `${name} ${status}`).toSorted()
    assert.deepEqual(found, expected, `The unfinished work is ${JSON.stringify(rows)}`)
  })
}

if (import.meta.main) {
  await leaveWork(process.argv[2] ?? assert.fail('Pass the URL of an empty database.'))
  process.kill(process.pid, 'SIGKILL')
}
