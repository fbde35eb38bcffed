/**
 * The job worker of one service instance on one database.
 *
 * Sweeps guarantee progress: they scan without bounds, and so also find what a failover, a move or an
 * edit by hand has brought. Polls, discoveries and notifications only reduce latency.
 */
import { uuid } from '../../base/world/index.ts'
import { BackgroundLoop, type BackgroundWorker } from '../../execution/background/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import type { Job } from '../../model/index.ts'
import type { CallFactory } from '../../rpc/index.ts'
import { Attempt } from './attempt.ts'
import { type ClaimedJob, confirmStarts } from './claim.ts'
import { isolationMs, PARKED_BY_CRASHES } from './crashes.ts'
import { LeaseKeeper } from './heartbeat.ts'
import {
  BATCH_ROWS,
  discover,
  type Discovery,
  type Poll,
  poll,
  purge,
  selectNextWork,
  sweepIntervalMs,
} from './poll.ts'
import { JobQueue } from './queue.ts'
import { JOBS_CHANNEL, type JobRuntime, NOTIFY_MS } from './runtime.ts'

const POLL_MS = 1_000
const PURGE_MS = 60_000

/** Timers that are due at nearly the same time share a poll. */
const POLL_MS_MIN = 20

/** At shutdown, attempts have `graceMs` to finish. They are then handed over. */
const SHUTDOWN = { graceMs: 3_000, abandonMs: 8_000 }

/** Claims and runs the given jobs. */
export class JobWorker implements BackgroundWorker {
  readonly #context: ServiceContext
  readonly #calls: CallFactory
  readonly #runtime: JobRuntime
  readonly #queues: ReadonlyMap<string, JobQueue>
  readonly #loop: BackgroundLoop
  readonly #leases: LeaseKeeper
  /** The monotonic times at which each task is next due. */
  readonly #dueMs = { discovery: -Infinity, poll: -Infinity, sweep: -Infinity, purge: Infinity }
  #id = ''
  #claims = 0
  #polled: Pick<Poll, 'timersFromMs' | 'heldTenants'> = { timersFromMs: -Infinity, heldTenants: [] }
  #discovery: Discovery | undefined
  #notifiedMs = -Infinity
  #purgeFromMs = -Infinity
  #suspect: { readonly claimed: ClaimedJob; readonly untilMs: number } | undefined
  #unlisten: (() => void) | undefined

  constructor(
    context: ServiceContext,
    calls: CallFactory,
    runtime: JobRuntime,
    jobs: readonly Job[],
  ) {
    this.#context = context
    this.#calls = calls
    this.#runtime = runtime
    this.#queues = new Map(
      jobs.map((job) => [job.name, new JobQueue(context, runtime.implement(job))]),
    )
    this.#leases = new LeaseKeeper(context)
    this.#loop = new BackgroundLoop(context, {
      name: 'job worker',
      step: (previous) => this.#step(previous),
      idle: { dueAt: (bind) => selectNextWork(bind([...this.#queues.keys()])) },
      ...SHUTDOWN,
    })
    this.#loop.signal.addEventListener('abort', () => {
      for (const attempt of this.#leases.attempts) attempt.interrupt('handover')
    })
  }

  start(): void {
    const { world, database } = this.#context
    this.#id = uuid(world.random, world.clock.wallMs())
    this.#dueMs.purge = this.#nowMs + PURGE_MS
    this.#runtime.worker = {
      onCanceled: () => this.#leases.check(),
      onEnqueued: (name) => {
        this.#wake('discovery')
        return !this.#loop.isStopping && this.#queues.get(name)?.hasRoom === true
      },
    }
    this.#unlisten = database.listen?.(JOBS_CHANNEL, () => {
      this.#notifiedMs = this.#nowMs
      this.#wake('discovery')
    })
    this.#leases.start()
    this.#loop.start()
  }

  async stop(): Promise<void> {
    this.#unlisten?.()
    await this.#loop.stop()
    await this.#leases.stop()
  }

  get #nowMs(): number {
    return this.#context.world.clock.monotonicMs()
  }

  #wake(task: 'discovery' | 'poll', inMs = 0): void {
    this.#dueMs[task] = Math.min(this.#dueMs[task], this.#nowMs + inMs)
    this.#loop.wake()
  }

  async #step({ hasSlept }: { readonly hasSlept: boolean }): Promise<number> {
    const due = this.#dueMs
    if (hasSlept) due.poll = due.sweep = -Infinity
    // A sweep must follow the first snapshot, or it could miss a job that commits in between.
    if (this.#discovery === undefined) await this.#discover()
    if (due.poll <= this.#nowMs) await this.#poll()
    if (due.discovery <= this.#nowMs) await this.#discover()
    let waitMs = Infinity
    const skip = (error: unknown): number => {
      this.#loop.report(error)
      return POLL_MS
    }
    for (const queue of this.#queues.values())
      waitMs = Math.min(waitMs, await this.#fill(queue).catch(skip))
    if (due.purge <= this.#nowMs) await this.#purge()
    return Math.min(waitMs, Math.min(due.discovery, due.poll, due.purge) - this.#nowMs)
  }

  async #poll(): Promise<void> {
    const due = this.#dueMs
    const startedMs = this.#nowMs
    const isSweep = due.sweep <= startedMs
    due.poll = startedMs + POLL_MS
    due.discovery = startedMs
    try {
      const fromMs = isSweep ? -Infinity : this.#polled.timersFromMs
      const worker = { id: this.#id, running: this.#leases.attempts.map(({ lease }) => lease.id) }
      const found = await poll(this.#context.database, [...this.#queues.keys()], fromMs, worker)
      this.#polled = found
      const dueInMs = found.woken >= BATCH_ROWS ? 0 : (found.dueInMs ?? POLL_MS)
      due.poll = Math.min(due.poll, this.#nowMs + Math.max(dueInMs, POLL_MS_MIN))
      for (const each of found.expired) this.#reportExpired(each)
      for (const queue of found.readyNames.flatMap((name) => this.#queues.get(name) ?? [])) {
        queue.lanes.relist()
        await queue.list()
      }
    } finally {
      if (isSweep) due.sweep = startedMs + sweepIntervalMs(this.#nowMs - startedMs)
    }
  }

  async #discover(): Promise<void> {
    // A process that has sent a notification sends none for its next jobs.
    const mayBeSilent = this.#nowMs - this.#notifiedMs < 2 * NOTIFY_MS
    this.#dueMs.discovery = mayBeSilent ? this.#nowMs + NOTIFY_MS : Infinity
    const found = await discover(this.#context.database, this.#discovery)
    this.#discovery = found
    for (const lane of found.lanes) this.#queues.get(lane.name)?.lanes.add(lane)
    if (!found.isComplete) for (const { lanes } of this.#queues.values()) lanes.relist()
  }

  async #purge(): Promise<void> {
    this.#dueMs.purge = this.#nowMs + PURGE_MS
    const nextMs = await purge(this.#context.database, this.#purgeFromMs)
    this.#purgeFromMs = nextMs ?? -Infinity
    if (nextMs === null) return
    this.#dueMs.purge = this.#nowMs + POLL_MS_MIN
    this.#loop.markBusy()
  }

  /** Starts jobs of one name, and returns the time after which more may start. */
  async #fill(queue: JobQueue): Promise<number> {
    await queue.list()
    if (this.#loop.isStopping) return Infinity
    const claimedMs = this.#nowMs
    const owner = `${this.#id}/${(this.#claims += 1)}`
    const mayStartSuspect = (this.#suspect?.untilMs ?? -Infinity) <= claimedMs
    const { jobs, retryInMs } = await queue.claim({ ...this.#polled, owner, mayStartSuspect })
    const starts = jobs.map((claimed) => this.#launch(queue, claimed, claimedMs))
    if (queue.job.rate !== undefined && jobs.length > 0)
      this.#loop.spawn(
        Promise.all(starts).then(() => confirmStarts(this.#context.database, queue.job, owner)),
      )
    return retryInMs
  }

  #launch(queue: JobQueue, claimed: ClaimedJob, claimedMs: number): Promise<void> {
    const { bucket, rank, parent } = claimed
    // A job from before sharding has no bucket. Nothing moves until it has one, so it needs no fence.
    const serviceContext =
      (bucket >= 0 && this.#context.shards?.contextFor({ bucket })) || this.#context
    const attempt = new Attempt({
      serviceContext,
      calls: this.#calls,
      job: queue.job,
      claimed,
      claimedMs,
    })
    if (isolationMs(rank) > 0) this.#suspect = { claimed, untilMs: claimedMs + isolationMs(rank) }
    if (this.#loop.isStopping) attempt.interrupt('handover')
    const run = async (): Promise<void> => {
      try {
        const status = await this.#leases.run(attempt)
        if (status === 'ready') this.#runtime.announce(claimed.name)
        else if (status === 'scheduled') this.#wake('poll', POLL_MS_MIN)
        else if (parent !== null) this.#runtime.onChildEnded(parent)
      } finally {
        queue.free(claimed)
        if (this.#suspect?.claimed === claimed) this.#suspect = undefined
      }
    }
    this.#loop.spawn(run())
    return attempt.started
  }

  #reportExpired({ name: job, id, status }: Poll['expired'][number]): void {
    const { service, onTelemetry } = this.#context
    const change = status === 'parked' || status === 'canceled' ? status : 'crashed'
    const detail = status === 'parked' ? PARKED_BY_CRASHES : undefined
    onTelemetry({ type: 'job', service: service.name, job, id, change, detail, traceId: undefined })
  }
}
