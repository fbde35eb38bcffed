/** Leaves failed work in a database. */
import assert from 'node:assert/strict'
import { type RunningWorker, startWorker } from 'holdfast'
import pg from 'pg'
import { eventually } from '../eventually.ts'
import { freePorts } from '../free-ports.ts'
import { archive, claims, digest, letter, notify, payout, review } from './jobs.ts'

/** The project's folder, for the command line. */
export const FOLDER: string = import.meta.dirname

/** Starts a worker with the work of `jobs.ts`. */
export function start(environment: Readonly<Record<string, string>>): Promise<RunningWorker> {
  return startWorker({
    jobs: [letter, digest],
    workflows: [payout, review],
    subscriptions: [archive, notify],
    environment,
    onLog() {},
  })
}

/** Runs a job, a run, one slot of two schedules, and one attempt of two subscriptions. Returns the ID of the job. */
export async function failOnce(worker: RunningWorker, databaseUrl: string): Promise<string> {
  const { id } = await worker.jobs.enqueue(letter, 'c1')
  await worker.workflows.start(payout, 'c1')
  await worker.emit(claims.filed, 'c1')
  const timing = { cron: '0 0 1 1 *', input: 'c1', tenant: 'acme' }
  await worker.jobs.schedule(digest, 'yearly', timing)
  await worker.workflows.schedule(review, 'yearly', timing)
  await query(
    databaseUrl,
    `update hf.job_schedule set slot_at = slot_at - interval '1 year', next_at = now()`,
  )
  await worker.settle()
  assert.equal(await query(databaseUrl, 'select from hf.job where expires_at is not null'), 4)
  return id
}

/** Starts another worker, and returns its first metrics that include the database. */
export async function scrapeNewWorker(databaseUrl: string): Promise<string> {
  const port = await freePorts(1)
  await using stack = new AsyncDisposableStack()
  stack.adopt(
    await start({ DATABASE_URL: databaseUrl, HOLDFAST_METRICS_PORT: String(port) }),
    (each) => each.drain(),
  )
  let scraped = ''
  await eventually(async () => {
    scraped = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
    return /^holdfast_database_up.* 1$/m.test(scraped)
  }, 'the database has been measured')
  return scraped
}

/** Runs a statement, and returns the number of its rows. */
export async function query(databaseUrl: string, text: string): Promise<number | null> {
  const client = new pg.Client(databaseUrl)
  await client.connect()
  try {
    return (await client.query(text)).rowCount
  } finally {
    await client.end()
  }
}
