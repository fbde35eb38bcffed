/**
 * The saga worker of one service instance. It claims sagas that are due and runs them.
 *
 * Polling guarantees progress. Wakeups from this process only reduce latency. A saga that waits has
 * no state in the process.
 *
 * Invariants:
 *   W1. Each name has its own slots (`slots.ts`), so a slow saga cannot delay other names.
 *   W2. Keys take turns: each claim continues after the key that was served last.
 *   W3. While sagas with a key wait for a slot, a running one gives up its slot after its current step.
 *   W4. Within a key, sagas that a timer, an event or a cancellation has woken precede the backlog.
 */
import type { MigrateResult } from '../../db/index.ts'
import { unqualifyId } from '../../execution/auth/index.ts'
import { runsBackground, type ServiceContext } from '../../execution/context/index.ts'
import { BackgroundLoop, type BackgroundWorker } from '../../execution/background/index.ts'
import type { Call, Saga } from '../../model/index.ts'
import type { CallFactory } from '../../rpc/index.ts'
import { Deadline } from '../../base/time/index.ts'
import { uuid } from '../../base/world/index.ts'
import { CheckpointWriter } from './checkpoint-writer.ts'
import { isHeldBack, Isolation, orderSuspectKeys } from './crashes.ts'
import { recordInterruptions } from './outcomes.ts'
import { Release } from './releases.ts'
import { purgeExpired } from './retention.ts'
import { type RunResult, runSaga } from './run.ts'
import type { SagaRuntime } from './runtime.ts'
import { POLL_MS, type ScanBounds } from './scan-bounds.ts'
import { type Allotment, SHARED_SLOTS, Slots } from './slots.ts'
import { BATCH_ROWS, claim, type ClaimedSaga, findSuspectKeys, selectNextWake } from './store.ts'
import { StrandedSagaMonitor } from './stranded.ts'
import type { ActiveOverride } from '../../policy/index.ts'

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
  readonly slots: Slots
  /** False if the last claim found nothing more to claim. */
  mayHaveReady: boolean
  /** True if the last poll found a ready saga. */
  hadReady: boolean
  /** True if the last claim reached the limit across all instances. */
  isFull: boolean
  /** False until a saga has had a key. Tenants are keys, and an earlier release may have declared some. */
  hasKeys: boolean
  /** False if the reserved slots were last offered in vain. */
  mayNeedReserve: boolean
  mayHaveSuspects: boolean
  /** The keys of which only suspects are claimed (K4 and K5 in `crashes.ts`). */
  heldBackKeys: ReadonlySet<string>
  lastSuspectKey: string
  isPaused: boolean
  operatorLimit: number | undefined
  lastKey: string | undefined
}

/** A saga that this instance is running. */
interface Run {
  readonly claimed: ClaimedSaga
  readonly done: Promise<void>
}

/** A saga from before sharding has no bucket. Nothing moves until it has one, so it needs no fence. */
function contextOf(serviceContext: ServiceContext, { bucket }: ClaimedSaga): ServiceContext {
  return (bucket >= 0 && serviceContext.shards?.contextFor({ bucket })) || serviceContext
}

function isLimited({ saga, operatorLimit }: Queue): boolean {
  return (operatorLimit ?? saga.concurrency.max ?? saga.concurrency.maxPerKey) !== undefined
}

function isSlotWanted({ hasKeys, slots, isFull, mayHaveReady, hadReady }: Queue): boolean {
  return hasKeys && (slots.freeShared === 0 || isFull) && (mayHaveReady || hadReady)
}

/** Without sagas, the worker only checks that the database holds no unfinished ones. */
export class SagaWorker implements BackgroundWorker {
  /** Every role can start sagas, so it has to keep its release live. */
  readonly startsInEveryRole = true
  readonly #serviceContext: ServiceContext
  readonly #calls: CallFactory
  readonly #runtime: SagaRuntime
  readonly #bounds: ScanBounds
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

  constructor(
    serviceContext: ServiceContext,
    calls: CallFactory,
    runtime: SagaRuntime,
    bounds: ScanBounds,
  ) {
    const { service, database, world } = serviceContext
    this.#serviceContext = serviceContext
    this.#calls = calls
    this.#runtime = runtime
    this.#bounds = bounds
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
      mayNeedReserve: false,
      mayHaveSuspects: false,
      heldBackKeys: new Set<string>(),
      lastSuspectKey: '',
      isPaused: true,
      operatorLimit: undefined,
    }
    this.#queues = new Map(
      service.sagas.map((saga) => [
        saga.name,
        {
          saga,
          checkpoints: new CheckpointWriter(database),
          slots: new Slots(),
          hasKeys: saga.concurrency.key !== undefined,
          lastKey: undefined,
          ...idle,
        },
      ]),
    )
    this.#nextPoll = Deadline.in(world.clock, 0)
    this.#nextPurge = Deadline.in(world.clock, PURGE_MS)
    this.#nextIdlePurge = Deadline.in(world.clock, IDLE_PURGE_MS)
  }

  async verify(migrated: MigrateResult): Promise<void> {
    await this.#release.register(migrated)
  }

  start(): void {
    this.#hasStarted = true
    this.#monitor.start()
    if (this.#queues.size === 0 || !runsBackground(this.#serviceContext.role)) return
    const { random, clock } = this.#serviceContext.world
    this.#owner = uuid(random, clock.wallMs())
    this.#runtime.onReady = (name, id) => this.#onReady(this.#queues.get(name), id)
    this.#loop.start()
  }

  async stop(): Promise<void> {
    await Promise.all([this.#loop.stop(), this.#monitor.stop()])
    if (this.#hasStarted)
      await this.#release.retire().catch((error: unknown) => this.#loop.report(error))
  }

  #onReady(queue: Queue | undefined, id: string): void {
    if (queue === undefined) return
    queue.hasKeys ||= unqualifyId(id) !== id
    queue.mayNeedReserve ||= queue.hasKeys
    this.#wake(queue)
  }

  #wake(queue: Queue): void {
    queue.mayHaveReady = true
    this.#loop.wake()
  }

  async #step({ hasSlept }: { readonly hasSlept: boolean }): Promise<number> {
    // The operator's settings may have changed during a sleep, so a poll precedes the next claim.
    if (hasSlept || this.#nextPoll.hasPassed()) await this.#poll()
    for (const queue of this.#queues.values()) {
      if (queue.mayHaveSuspects) await this.#claimSuspect(queue)
      await this.#fill(queue)
      if (queue.mayNeedReserve && queue.slots.freeShared === 0) await this.#fillReserve(queue)
    }
    // The probe of an idle worker has no bounds.
    if (this.#nextPurge.hasPassed() || this.#bounds.areNeeded) this.#loop.markBusy()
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
    for (const state of await this.#bounds.poll(this.#owner)) {
      const queue = this.#queues.get(state.name)
      if (queue === undefined) continue
      const suspects = state.hasSuspects
        ? await findSuspectKeys(database, state.name, this.#owner)
        : []
      queue.heldBackKeys = new Set(suspects.filter(isHeldBack).map(({ key }) => key))
      const keys = await this.#bounds.findKeys(state.name, { after: undefined, limit: 2 })
      queue.hadReady = keys.length > 0
      queue.mayHaveReady ||= queue.hadReady
      queue.hasKeys ||= keys.some((key) => key !== '')
      queue.mayNeedReserve = queue.hadReady
      queue.mayHaveSuspects = suspects.some(({ hasReady }) => hasReady)
      queue.isPaused = state.isPaused
      queue.operatorLimit = state.maxConcurrency ?? undefined
      if (state.woken === BATCH_ROWS) this.#nextPoll = Deadline.in(world.clock, 0)
    }
    if (!this.#nextPurge.hasPassed()) return
    this.#nextPurge = Deadline.in(world.clock, PURGE_MS)
    if ((await purgeExpired(database, this.#bounds.times.expiredFromMs)) < BATCH_ROWS) return
    // More rows have expired. Claims alternate with the next batches.
    this.#nextPurge = Deadline.in(world.clock, 0)
    this.#nextPoll = Deadline.in(world.clock, POLL_MS / 10)
  }

  #canClaim(queue: Queue): boolean {
    return !queue.isPaused && !this.#loop.isStopping && this.#overrideRoom(queue) > 0
  }

  #findOverride({ saga }: Queue): ActiveOverride | undefined {
    const { operatorOverrides, service, world } = this.#serviceContext
    return operatorOverrides?.find(world.clock.monotonicMs(), [`${service.name}:${saga.name}`])[0]
  }

  #overrideRoom(queue: Queue): number {
    const { world, shard } = this.#serviceContext
    return (
      this.#findOverride(queue)?.room(world.clock.monotonicMs(), queue.slots.taken, shard) ??
      Infinity
    )
  }

  #shouldYield(queue: Queue): boolean {
    const { pause = false, concurrency = Infinity } = this.#findOverride(queue)?.stored.limits ?? {}
    return this.#loop.isStopping || queue.isPaused || pause || queue.slots.taken > concurrency
  }

  /** Claims sagas for the free shared slots of a queue. */
  async #fill(queue: Queue): Promise<void> {
    const canClaim = (): boolean => queue.slots.freeShared > 0 && this.#canClaim(queue)
    if (!queue.mayHaveReady || !canClaim()) return
    queue.mayHaveReady = false
    await this.#bounds.refresh()
    let hasSeenAllKeys = false
    let isFromStart = queue.lastKey === undefined
    for (let page = 0; page < KEY_PAGES_MAX && canClaim() && !hasSeenAllKeys; page += 1) {
      const range = { after: queue.lastKey, limit: SHARED_SLOTS }
      const keys = await this.#bounds.findKeys(queue.saga.name, range)
      queue.hasKeys ||= keys.some((key) => key !== '')
      const allowed = keys.filter((key) => !queue.heldBackKeys.has(key))
      if (allowed.length > 0 && (await this.#claimShared(queue, allowed))) return
      const isLastPage = keys.length < SHARED_SLOTS
      queue.lastKey = isLastPage ? undefined : keys.at(-1)
      hasSeenAllKeys = isLastPage && isFromStart
      isFromStart ||= isLastPage
    }
  }

  /** Returns true if sagas were claimed, or if none can be until another one yields its slot. */
  async #claimShared(queue: Queue, keys: readonly string[]): Promise<boolean> {
    const limit = Math.min(queue.slots.freeShared, this.#overrideRoom(queue))
    const runs = await this.#claim(queue, { keys, limit, lane: 'any', isReserved: false })
    if (runs.length === 0) return queue.isFull
    if (queue.hasKeys)
      queue.lastKey = keys.findLast((key) => runs.some(({ claimed }) => claimed.key === key))
    if (!queue.isFull && (queue.hasKeys || runs.length === limit)) this.#wake(queue)
    return true
  }

  async #fillReserve(queue: Queue): Promise<void> {
    queue.mayNeedReserve = false
    if (queue.isFull || !this.#canClaim(queue)) return
    await this.#bounds.refresh()
    const range = { after: undefined, limit: SHARED_SLOTS }
    const keys = await this.#bounds.findKeys(queue.saga.name, range)
    const allowed = keys.filter((key) => !queue.heldBackKeys.has(key))
    for (const lane of ['any', 'woken'] as const) {
      const allotment = queue.slots.allotReserve(allowed, lane)
      if (allotment.limit > 0) await this.#claim(queue, allotment)
    }
  }

  /** Claims one saga that may have crashed its process, unless another such saga is running. */
  async #claimSuspect(queue: Queue): Promise<void> {
    const { database, world } = this.#serviceContext
    if (!this.#canClaim(queue) || queue.slots.freeShared + queue.slots.freeReserved === 0) return
    const isolation = Isolation.tryEnter(world)
    if (isolation === undefined) return
    let run: Run | undefined
    try {
      const suspects = await findSuspectKeys(database, queue.saga.name, this.#owner)
      const keys = orderSuspectKeys(suspects, queue.lastSuspectKey).slice(0, SHARED_SLOTS)
      const isReserved = queue.slots.freeShared === 0
      if (keys.length > 0)
        [run] = await this.#claim(queue, { keys, limit: 1, lane: 'suspect', isReserved })
      queue.mayHaveSuspects = run !== undefined
      queue.lastSuspectKey = run?.claimed.key ?? queue.lastSuspectKey
    } finally {
      if (run === undefined) isolation.leave()
      else isolation.holdFor(run.claimed.crashes, run.done)
    }
  }

  /** Claims sagas and starts to run them. */
  async #claim(queue: Queue, { keys, limit, lane, isReserved }: Allotment): Promise<Run[]> {
    const { database, world } = this.#serviceContext
    const { saga, operatorLimit = Infinity } = queue
    const max = Math.min(operatorLimit, saga.concurrency.max ?? Infinity)
    this.#claims += 1
    const sentMs = world.clock.monotonicMs()
    const claims = await claim(database, {
      ...this.#bounds.forClaim(saga.name),
      saga,
      // A failover can reissue a token to this same process, so each claim has its own owner (R2).
      owner: `${this.#owner}/${this.#claims}`,
      keys,
      limit: Math.min(limit, this.#overrideRoom(queue)),
      lane,
      max: max === Infinity ? undefined : max,
      definitions: this.#release.supersedes(saga),
    })
    const between = [sentMs, world.clock.monotonicMs()] as const
    this.#bounds.recordClaim(saga.name, keys, claims)
    queue.isFull = claims.isFull
    // The rows arrive in physical order, on which a simulation must not depend.
    const ordered = claims.claimed.toSorted((a, b) => (a.id < b.id ? -1 : 1))
    return ordered.map((each) => this.#launch(queue, each, between, isReserved))
  }

  #launch(
    queue: Queue,
    claimed: ClaimedSaga,
    claimedBetweenMs: readonly [number, number],
    isReserved: boolean,
  ): Run {
    const controller = new AbortController()
    const call: Call = this.#calls.bind(controller.signal)
    this.#findOverride(queue)?.recordStart(claimedBetweenMs[1], this.#serviceContext.shard)
    const freeSlot = queue.slots.take(claimed.key, isReserved)
    const done = runSaga(claimed, {
      serviceContext: contextOf(this.#serviceContext, claimed),
      saga: queue.saga,
      release: this.#release,
      runtime: this.#runtime,
      call,
      signal: controller.signal,
      checkpoints: queue.checkpoints,
      claimedBetweenMs,
      onClaim: recordInterruptions,
      shouldYield: () => this.#shouldYield(queue),
      isSlotWanted: () => !isReserved && isSlotWanted(queue),
    })
      .then((result) => this.#afterRun(queue, claimed, result))
      .finally(() => {
        this.#calling.delete(controller)
        freeSlot()
        queue.mayNeedReserve ||= isReserved
        // Under a limit, the last claim may have left sagas that waited for this one.
        queue.mayHaveReady ||= isLimited(queue)
      })
    this.#calling.add(controller)
    this.#loop.spawn(done)
    return { claimed, done }
  }

  #afterRun(queue: Queue, claimed: ClaimedSaga, { status, wakeInMs }: RunResult): void {
    queue.mayHaveReady ||= wakeInMs <= 0
    this.#runtime.notify(claimed, status)
    if (wakeInMs < this.#nextPoll.remainingMs())
      this.#nextPoll = Deadline.in(this.#serviceContext.world.clock, Math.max(0, wakeInMs))
  }
}
