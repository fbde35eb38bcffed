/**
 * A worker without a loop or timers. It sends the statements of a real worker, each when the test says so.
 */
import assert from 'node:assert/strict'
import type { Database } from '../../../src/core/db/database.ts'
import type { ClaimedJob } from '../../../src/core/jobs/attempt.ts'
import { toCompletion } from '../../../src/core/jobs/lease.ts'
import { ORDERED_LINE } from '../../../src/core/jobs/order.ts'
import { JOB_TABLE } from '../../../src/core/jobs/worker.ts'
import { claim } from '../../../src/core/queue/claim.ts'
import type { QueueDefinition } from '../../../src/core/queue/kind.ts'
import { scopeOf } from '../../../src/core/queue/limits.ts'
import { Line, type Polled } from '../../../src/core/queue/line.ts'
import { poll } from '../../../src/core/queue/poll.ts'
import { confirmStarts } from '../../../src/core/queue/rates.ts'
import { type Release, release } from '../../../src/core/queue/transitions.ts'
import type { Runtime } from '../../../src/core/runtime/runtime.ts'
import { ManualWorld } from '../../support/manual-world.ts'
import { HOUR } from './rig.ts'

/** Longer than a test runs, so that leases need no renewals. */
export const LEASE_MS: number = HOUR

const QUOTA_ID = -101

/** Returns the line in which the items with this name wait for a quota. */
export const waitingLineOf = (name: string): string => `${name} ${QUOTA_ID}`

/** Returns the line of the ordered jobs with this name. */
export const orderedLineOf = (name: string): string => name + ORDERED_LINE

const leaseOf = (job: ClaimedJob) => ({ ...job, leaseMs: LEASE_MS, progress: null })

/** The worker. */
export class SteppedWorker {
  /** The jobs whose functions are running. */
  readonly running = new Set<ClaimedJob>()
  /** The claims whose starts it has not confirmed yet. */
  readonly unconfirmed: string[] = []
  /** The scopes with a success that no claim has recorded yet. */
  readonly succeeded = new Set<string>()
  readonly #id: string
  readonly #database: Database
  readonly #lines: readonly Line[]
  readonly #otherLines: readonly Line[]
  #polled: Polled
  #claims = 0

  /** It ignores the leases that have ended before `leasesFromMs`. */
  constructor(
    id: string,
    database: Database,
    queues: readonly QueueDefinition[],
    leasesFromMs = 0,
  ) {
    // A line without overrides or shards uses only the world.
    const runtime = { world: new ManualWorld() } as Partial<Runtime> as Runtime
    this.#id = id
    this.#database = database
    this.#lines = queues.map((queue) => new Line(runtime, queue, queue.name))
    this.#otherLines = this.#lines.flatMap(({ queue, group }) =>
      [waitingLineOf, orderedLineOf].map(
        (lineOf) => new Line(runtime, queue, lineOf(queue.name), group),
      ),
    )
    this.#polled = { timersFromMs: leasesFromMs, overdue: null, heldAccounts: [], lateNames: [] }
  }

  /** Completes some of its jobs, and claims up to `slots` from these lines. Returns the jobs that have started. */
  async claim(
    names: readonly string[],
    slots: number,
    completing: readonly ClaimedJob[],
  ): Promise<readonly ClaimedJob[]> {
    for (const job of completing) {
      this.running.delete(job)
      this.succeeded.add(scopeOf(job.name, job))
      this.#lineOf(job).free(job, { status: 'completed', isFailure: false })
    }
    const asked = names.flatMap((name) => {
      const line = this.#lineOf({ name })
      const request = line.request(Math.max(0, Math.min(slots, line.freeSlots)), this.#polled)
      return request === undefined ? [] : { line, request }
    })
    const owner = `${this.#id}/${(this.#claims += 1)}`
    const { completed, reports, ...result } = await claim<ClaimedJob>(this.#database, JOB_TABLE, {
      owner,
      leaseMs: LEASE_MS,
      slots,
      mayStartSuspect: true,
      lines: asked.map(({ request }) => request),
      completions: completing.map((job) => toCompletion(leaseOf(job), null)),
    }).catch((error: unknown) => {
      for (const { line } of asked) line.onFailed(0)
      for (const job of completing) this.#hold(job)
      throw error
    })
    const items = result.items.map((each) => ('owner' in each ? each : assert.fail('it is large')))
    for (const [index, { line }] of asked.entries()) line.receive(reports[index] ?? null)
    const hasAskedAll = this.#lines.every((line) => asked.some((each) => each.line === line))
    if (hasAskedAll && !reports.includes(null)) this.succeeded.clear()
    for (const job of completing.filter((_, index) => !completed.includes(index + 1)))
      this.#hold(job)
    for (const job of items) this.#hold(job)
    if (items.some((job) => this.#lineOf(job).queue.rate !== undefined))
      this.unconfirmed.push(owner)
    return items
  }

  /** Ends an attempt without completing its job. */
  async release(job: ClaimedJob, ending: Release, ...assignments: string[]): Promise<void> {
    this.running.delete(job)
    const status = await release(this.#database, 'job', leaseOf(job), ending, ...assignments).catch(
      (error: unknown) => {
        this.running.add(job)
        throw error
      },
    )
    this.#lineOf(job).free(job, { status, isFailure: ending.isFailure === true })
  }

  /** Puts a job into the line of a quota, as a run's save does. Its timer is due after two seconds. */
  wait(job: ClaimedJob): Promise<void> {
    const timer = `timer_at = clock_timestamp() + interval '2 seconds'`
    return this.release(job, { status: 'ready' }, `quota_id = ${QUOTA_ID}`, timer)
  }

  async confirmStarts(): Promise<void> {
    await confirmStarts(this.#database, 'job', this.unconfirmed.shift() ?? assert.fail())
  }

  async poll(isSweep: boolean): Promise<void> {
    const found = await poll(this.#database, JOB_TABLE, {
      queues: this.#lines.map(({ queue }) => queue),
      fromMs: isSweep ? -Infinity : this.#polled.timersFromMs,
      overdue: isSweep ? null : this.#polled.overdue,
      worker: this.#id,
      running: [...this.running].map(({ id }) => id),
      mayTakeOver: true,
    })
    this.#polled = found
    for (const { line, firstMs } of found.firstTurns)
      this.#lineOf({ name: line }).onSwept(firstMs, found.nowMs)
  }

  /** Forgets its jobs, and lets their leases expire now. The worker must not be used afterward. */
  async crash(): Promise<void> {
    this.running.clear()
    await this.#database.query(
      `update hf.job set wake_at = clock_timestamp() where starts_with(owner, $1)`,
      [`${this.#id}/`],
    )
  }

  #hold(job: ClaimedJob): void {
    this.running.add(job)
    this.#lineOf(job).hold(job)
  }

  #lineOf({ name }: { readonly name: string }): Line {
    const lines = [...this.#lines, ...this.#otherLines]
    return lines.find((line) => line.name === name) ?? assert.fail(name)
  }
}
