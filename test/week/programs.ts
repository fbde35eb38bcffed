/**
 * The two programs that share the office's database in the ordinary week. One runs jobs, and the other workflows.
 * Their second release raises the version of each input, and adds a name.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { job, type SqlExecutor, workflow } from 'holdfast'
import { z } from 'zod'
import type { Database } from '../../src/core/db/database.ts'
import type { WorkerDeclarations } from '../../src/core/runtime/work.ts'
import { workOn } from '../support/standalone-work.ts'

/** Starts one process of a program. */
export type StartWorker = (declarations: WorkerDeclarations) => Promise<{ drain(): Promise<void> }>

async function record(tx: SqlExecutor, item: string): Promise<void> {
  await tx.query('insert into handled values ($1)', [item])
}

const inputOf = (version: number) => ({
  input: z.string(),
  ...(version > 1 && { version, upcast: { 1: String } }),
})

const declareJob = (name: string, version: number) =>
  job({
    name,
    ...inputOf(version),
    run: ({ input, complete }) => complete(({ tx }) => record(tx, `${name} ${input}`)),
  })

const declareWorkflow = (name: string, version: number) =>
  workflow({
    name,
    ...inputOf(version),
    id: (item) => item,
    events: { approved: z.boolean() },
    async run(w, item) {
      await w.wait('approval', 'approved', { timeout: '3d' })
      await w.transaction('record', ({ tx }) => record(tx, `${name} ${item}`))
    },
  })

const FIRST = { jobs: [declareJob('mail', 1)], workflows: [declareWorkflow('invoice', 1)] }
const SECOND = {
  jobs: [declareJob('mail', 2), declareJob('text', 1)],
  workflows: [declareWorkflow('invoice', 2), declareWorkflow('refund', 1)],
}

type Release = typeof FIRST

/** Long enough for every worker to poll. */
const POLLS_MS = 2_000

/** Runs both programs, and keeps track of their work. */
export class Programs {
  readonly #db: Database
  readonly #startWorker: StartWorker
  readonly #running = new Map<Release, readonly Awaited<ReturnType<StartWorker>>[]>()
  readonly #expected: string[] = []
  readonly #approvals: (() => Promise<unknown>)[] = []

  constructor(db: Database, startWorker: StartWorker) {
    this.#db = db
    this.#startWorker = startWorker
  }

  async start(release: Release = FIRST): Promise<void> {
    const { jobs, workflows } = release
    this.#running.set(release, [
      await this.#startWorker({ jobs }),
      await this.#startWorker({ workflows }),
    ])
  }

  async stop(release: Release = SECOND): Promise<void> {
    for (const worker of this.#running.get(release) ?? []) await worker.drain()
  }

  /** Enqueues one item for each name. The runs stay unfinished until `approve`. */
  async submit(item: string, release: Release = FIRST): Promise<void> {
    const { jobs, workflows } = workOn(this.#db, release)
    for (const each of release.jobs) await jobs.enqueue(each, item)
    for (const each of release.workflows) {
      await workflows.start(each, item)
      this.#approvals.push(() => workflows.send(each, item, 'approved', true))
    }
    for (const { name } of [...release.jobs, ...release.workflows])
      this.#expected.push(`${name} ${item}`)
  }

  async approve(): Promise<void> {
    for (const send of this.#approvals.splice(0)) await send()
  }

  /** Runs the second release beside the first, restarts each of them, and then keeps only the second. */
  async deployCanary(): Promise<void> {
    await this.start(SECOND)
    await this.submit('canary', SECOND)
    await this.submit('beside-canary', FIRST)
    await sleep(POLLS_MS)
    await this.stop(SECOND)
    await this.stop(FIRST)
    // The first release starts alone, among waiting and due items that only the second declares.
    await this.submit('without-canary', SECOND)
    await this.start(FIRST)
    await sleep(POLLS_MS)
    const parked = await this.#db.query(`select name, error from hf.job where status = 'parked'`)
    assert.deepEqual(parked.rows, [])
    await this.start(SECOND)
    await this.stop(FIRST)
  }

  /** False while items are missing. It fails if the handled items are not exactly the submitted ones. */
  async isEachHandledOnce(): Promise<boolean> {
    const { rows } = await this.#db.query<{ item: string }>('select item from handled')
    if (rows.length < this.#expected.length) return false
    assert.deepEqual(rows.map(({ item }) => item).toSorted(), this.#expected.toSorted())
    return true
  }
}
