/**
 * The saga worker of one service instance. It claims sagas that are due and runs them.
 *
 * Polling guarantees progress. Wakeups from this process only reduce latency. A saga that waits has
 * no state in the process.
 *
 * Invariants:
 *   W1. An instance runs at most SLOTS sagas of each name, so a slow saga cannot delay other names.
 *   W2. Keys take turns: each claim continues after the key that was served last.
 *   W3. While sagas with a key wait for a slot, a running one gives up its slot after its current step.
 */
import type { ServiceContext } from '../../execution/context/index.ts'
import { BackgroundLoop, type BackgroundWorker } from '../../execution/background/index.ts'
import type { Call, Saga } from '../../model/index.ts'
import type { CallFactory } from '../../rpc/index.ts'
import { Deadline } from '../../base/time/index.ts'
import { uuid } from '../../base/world/index.ts'
import { CheckpointWriter } from './checkpoint-writer.ts'
import { Release } from './releases.ts'
import { purgeExpired } from './retention.ts'
import { type RunResult, runSaga } from './run.ts'
import type { SagaRuntime } from './runtime.ts'
import {
  BATCH_ROWS,
  claim,
  type ClaimedSaga,
  findReadyKeys,
  poll,
  selectNextWake,
} from './store.ts'
import { StrandedSagaMonitor } from './stranded.ts'

const SLOTS = 32
const POLL_MS = 1_000
const PURGE_MS = 60_000
const IDLE_PURGE_MS = 600_000

/** Bounds the search for a key below its limit. The next search continues where this one ended. */
const KEY_PAGES_MAX = 8

/** How long shutdown waits for calls in flight. After that, their outcome is recorded as unknown. */
const STOP_GRACE_MS = 5_000

/** The sagas of one name, as this instance sees them. */
interface Queue {
  readonly saga: Saga
  readonly checkpoints: CheckpointWriter
  running: number
  /** False if the last claim found nothing more to claim. */
  mayHaveReady: boolean
  /** True if the last poll found a ready saga. */
  hadReady: boolean
  /** True if the last claim reached the limit across all instances. */
  isFull: boolean
  /** False if every ready saga has the empty key. An earlier release may have declared keys. */
  mayHaveKeys: boolean
  isPaused: boolean
  operatorLimit: number | undefined
  lastKey: string | undefined
}

/** A saga from before sharding has no bucket. Nothing moves until it has one, so it needs no fence. */
function contextOf(serviceContext: ServiceContext, { bucket }: ClaimedSaga): ServiceContext {
  return (bucket >= 0 && serviceContext.shards?.contextFor({ bucket })) || serviceContext
}

function isLimited({ saga, operatorLimit }: Queue): boolean {
  return (operatorLimit ?? saga.concurrency.max ?? saga.concurrency.maxPerKey) !== undefined
}

function isSlotWanted({ saga, running, isFull, mayHaveReady, hadReady }: Queue): boolean {
  if (saga.concurrency.key === undefined) return false
  return (running >= SLOTS || isFull) && (mayHaveReady || hadReady)
}

/** Without sagas, the worker only checks that the database holds no unfinished ones. */
export class SagaWorker implements BackgroundWorker {
  readonly #serviceContext: ServiceContext
  readonly #calls: CallFactory
  readonly #runtime: SagaRuntime
  readonly #release: Release
  readonly #monitor: StrandedSagaMonitor
  readonly #queues: ReadonlyMap<string, Queue>
  readonly #loop: BackgroundLoop
  /** The calls of each saga that is running. */
  readonly #calling = new Set<AbortController>()
  #owner = ''
  #claims = 0
  #hasStarted = false
  #nextPoll: Deadline
  #nextPurge: Deadline
  #nextIdlePurge: Deadline

  constructor(serviceContext: ServiceContext, calls: CallFactory, runtime: SagaRuntime) {
    const { service, database, world } = serviceContext
    this.#serviceContext = serviceContext
    this.#calls = calls
    this.#runtime = runtime
    this.#loop = new BackgroundLoop(serviceContext, {
      name: 'saga worker',
      step: (previous) => this.#step(previous),
      idle: {
        dueAt: (bind) => selectNextWake([...this.#queues.keys()], bind),
        chore: {
          dueInMs: () => this.#nextIdlePurge.remainingMs(),
          run: () => this.#purgeWhileIdle(),
        },
      },
      graceMs: STOP_GRACE_MS,
    })
    this.#loop.signal.addEventListener('abort', () => {
      for (const controller of this.#calling) controller.abort()
    })
    this.#release = new Release(database, service.sagas)
    this.#monitor = new StrandedSagaMonitor(serviceContext, this.#release)
    // Nothing is claimed until a poll has read the operator's settings.
    const idle = {
      mayHaveReady: false,
      hadReady: false,
      isFull: false,
      mayHaveKeys: true,
      isPaused: true,
      operatorLimit: undefined,
    }
    this.#queues = new Map(
      service.sagas.map((saga) => [
        saga.name,
        {
          saga,
          checkpoints: new CheckpointWriter(database),
          running: 0,
          lastKey: undefined,
          ...idle,
        },
      ]),
    )
    this.#nextPoll = Deadline.in(world.clock, 0)
    this.#nextPurge = Deadline.in(world.clock, PURGE_MS)
    this.#nextIdlePurge = Deadline.in(world.clock, IDLE_PURGE_MS)
  }

  async verify(): Promise<void> {
    await this.#release.register()
  }

  start(): void {
    if (this.#queues.size === 0 && this.#release.others.length === 0) return
    this.#hasStarted = true
    this.#monitor.start()
    if (this.#queues.size === 0) return
    const { random, clock } = this.#serviceContext.world
    this.#owner = uuid(random, clock.wallMs())
    this.#runtime.onReady = (name) => this.#wake(this.#queues.get(name))
    this.#loop.start()
  }

  async stop(): Promise<void> {
    await Promise.all([this.#loop.stop(), this.#monitor.stop()])
    if (this.#hasStarted)
      await this.#release.retire().catch((error: unknown) => this.#loop.report(error))
  }

  #wake(queue: Queue | undefined): void {
    if (queue !== undefined) queue.mayHaveReady = true
    this.#loop.wake()
  }

  async #step({ hasSlept }: { readonly hasSlept: boolean }): Promise<number> {
    // The operator's settings may have changed during a sleep, so a poll precedes the next claim.
    if (hasSlept || this.#nextPoll.hasPassed()) await this.#poll()
    for (const queue of this.#queues.values()) await this.#fill(queue)
    if (this.#nextPurge.hasPassed()) this.#loop.markBusy()
    this.#nextIdlePurge = Deadline.in(this.#serviceContext.world.clock, IDLE_PURGE_MS)
    return this.#nextPoll.remainingMs()
  }

  async #purgeWhileIdle(): Promise<void> {
    const { database, world } = this.#serviceContext
    const hasMore = (await purgeExpired(database)) >= BATCH_ROWS
    this.#nextIdlePurge = Deadline.in(world.clock, hasMore ? POLL_MS / 10 : IDLE_PURGE_MS)
  }

  async #poll(): Promise<void> {
    const { database, world } = this.#serviceContext
    this.#nextPoll = Deadline.in(world.clock, POLL_MS)
    for (const state of await poll(database, [...this.#queues.keys()])) {
      const queue = this.#queues.get(state.name)
      if (queue === undefined) continue
      queue.mayHaveReady ||= state.hasReady
      queue.hadReady = state.hasReady
      queue.mayHaveKeys = state.hasKeys || queue.saga.concurrency.key !== undefined
      queue.isPaused = state.isPaused
      queue.operatorLimit = state.maxConcurrency ?? undefined
      if (state.woken === BATCH_ROWS) this.#nextPoll = Deadline.in(world.clock, 0)
    }
    if (!this.#nextPurge.hasPassed()) return
    this.#nextPurge = Deadline.in(world.clock, PURGE_MS)
    if ((await purgeExpired(database)) < BATCH_ROWS) return
    // More rows have expired. Claims alternate with the next batches.
    this.#nextPurge = Deadline.in(world.clock, 0)
    this.#nextPoll = Deadline.in(world.clock, POLL_MS / 10)
  }

  /** Claims sagas for the free slots of a queue. */
  async #fill(queue: Queue): Promise<void> {
    const canClaim = (): boolean =>
      queue.running < SLOTS && !queue.isPaused && !this.#loop.isStopping
    if (!queue.mayHaveReady || !canClaim()) return
    queue.mayHaveReady = false
    if (!queue.mayHaveKeys) {
      await this.#claim(queue, [''])
      return
    }
    let hasSeenAllKeys = false
    let isFromStart = queue.lastKey === undefined
    for (let page = 0; page < KEY_PAGES_MAX && canClaim() && !hasSeenAllKeys; page += 1) {
      const { database } = this.#serviceContext
      const range = { after: queue.lastKey, limit: SLOTS }
      const keys = await findReadyKeys(database, queue.saga.name, range)
      if (keys.length > 0 && (await this.#claim(queue, keys))) return
      const isLastPage = keys.length < SLOTS
      queue.lastKey = isLastPage ? undefined : keys.at(-1)
      hasSeenAllKeys = isLastPage && isFromStart
      isFromStart ||= isLastPage
    }
  }

  /** Returns true if sagas were claimed, or if none can be until another one yields its slot. */
  async #claim(queue: Queue, keys: readonly string[]): Promise<boolean> {
    const { database, world } = this.#serviceContext
    const { saga, operatorLimit = Infinity } = queue
    const max = Math.min(operatorLimit, saga.concurrency.max ?? Infinity)
    const limit = SLOTS - queue.running
    this.#claims += 1
    const sentMs = world.clock.monotonicMs()
    const { claimed, isFull } = await claim(database, {
      saga,
      // A failover can reissue a token to this same process, so each claim has its own owner (R2).
      owner: `${this.#owner}/${this.#claims}`,
      keys,
      limit,
      max: max === Infinity ? undefined : max,
      definitions: this.#release.supersedes(saga),
    })
    const between = [sentMs, world.clock.monotonicMs()] as const
    queue.isFull = isFull
    // The rows arrive in physical order, on which a simulation must not depend.
    const ordered = claimed.toSorted((a, b) => (a.id < b.id ? -1 : 1))
    for (const each of ordered) this.#launch(queue, each, between)
    if (claimed.length === 0) return isFull
    // The empty key is the only one of a saga that declares no key, so nothing comes after it.
    const last = keys.findLast((key) => claimed.some((each) => each.key === key))
    queue.lastKey = saga.concurrency.key === undefined && last === '' ? undefined : last
    if (!isFull && (queue.mayHaveKeys || claimed.length === limit)) this.#wake(queue)
    return true
  }

  #launch(queue: Queue, claimed: ClaimedSaga, claimedBetweenMs: readonly [number, number]): void {
    const controller = new AbortController()
    const call: Call = this.#calls.bind(controller.signal)
    queue.running += 1
    const run = runSaga(claimed, {
      serviceContext: contextOf(this.#serviceContext, claimed),
      saga: queue.saga,
      release: this.#release,
      call,
      checkpoints: queue.checkpoints,
      claimedBetweenMs,
      shouldYield: () => this.#loop.isStopping || queue.isPaused,
      isSlotWanted: () => isSlotWanted(queue),
    })
      .then((result) => this.#afterRun(queue, claimed, result))
      .finally(() => {
        this.#calling.delete(controller)
        queue.running -= 1
        // Under a limit, the last claim may have left sagas that waited for this one.
        queue.mayHaveReady ||= isLimited(queue)
      })
    this.#calling.add(controller)
    this.#loop.spawn(run)
  }

  #afterRun(queue: Queue, claimed: ClaimedSaga, { status, wakeInMs }: RunResult): void {
    queue.mayHaveReady ||= wakeInMs <= 0
    this.#runtime.notify(claimed, status)
    if (wakeInMs < this.#nextPoll.remainingMs())
      this.#nextPoll = Deadline.in(this.#serviceContext.world.clock, Math.max(0, wakeInMs))
  }
}
