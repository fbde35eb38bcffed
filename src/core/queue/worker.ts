/**
 * The worker for one kind of work, of one service instance on one database.
 *
 * Its loop makes due items ready (`poll.ts`) and deletes old ones (`purge.ts`). It tells the claimer (`claimer.ts`)
 * which lines may have items, and runs the attempts of what that has claimed.
 *
 * Most scans begin where the previous one found work. They miss rows that appear with an earlier
 * time, as after a long transaction, a failover or the move of a bucket. A sweep scans from the
 * beginning, so sweeps guarantee progress. Other polls and notifications only reduce latency.
 *
 * A notification names the queue that has new items, or wakeups for running ones. With `DUE_SOON`, it has a new timer,
 * and with `WOKEN` only wakeups. An empty one means any change in any queue, and that other commits may have sent none.
 * The worker then looks at all queues, at doubling intervals. After `ANY_CHANGE`, it also tells those who watch.
 */
import { uuid } from '../base/world/random.ts'
import { inRootContext } from '../runtime/attempt-scope.ts'
import { BackgroundLoop } from '../runtime/background/background-loop.ts'
import type { BackgroundWorker } from '../runtime/background/background-worker.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { type Claimed, Claimer } from './claimer.ts'
import { AbandonedFunctions } from './abandoned-functions.ts'
import { CountedStarts, type UnusedStart } from './counted-starts.ts'
import { EndedWorkers } from './ended-workers.ts'
import { LeaseKeeper } from './heartbeat.ts'
import { ItemSlot, type SlotHost } from './item-slot.ts'
import type {
  ClaimedItem,
  Outcome,
  PermitRequest,
  Permits,
  QuotaUsedUp,
  WorkAttempt,
  WorkKind,
} from './kind.ts'
import { DUE_SOON, WOKEN } from './kind.ts'
import { ANY_CHANGE } from '../db/producer.ts'
import {
  EXPIRED_AFTER_OUTAGE,
  LEASE_EXPIRED,
  LEASE_MS_DEFAULT,
  leaseMsOf,
  PROCESS_ENDED,
} from './lease-duration.ts'
import { LIFELINE_CHANNEL, LifelineRecord } from './lifeline.ts'
import type { Line, Polled } from './line.ts'
import { LostClaims } from './lost-claims.ts'
import { LostTurns } from './lost-turns.ts'
import { Pacing } from './pacing.ts'
import { poll, type Poll } from './poll.ts'
import { selectNextWork } from './next-work.ts'
import { BATCH_ROWS } from './periodic-statements.ts'
import { purge } from './purge.ts'
import { SweepPace } from './sweep-pace.ts'
import { RENEWAL_MS_MAX } from './transitions.ts'
import type { Quota } from '../model/work-queue.ts'
import { quotaLineOf } from './quotas.ts'
import { assert } from '../base/errors/assert.ts'

/** The first interval between the looks that follow an empty notification. */
const LOOK_MS = 20

const POLL_MS = 1_000
const PURGE_MS = 60_000

/** The shortest time between polls, so that timers that are due close together share one. */
const POLL_MS_MIN = 20

/** The time for handing over the attempts that have not finished by the end of a shutdown's grace period. */
const HANDOVER_MS = 4_000

/** How a worker and those of other processes notice each other's end. */
interface Peers {
  readonly own: LifelineRecord
  readonly others: EndedWorkers
  readonly unlisten: (() => void) | undefined
}

/** Claims and runs the items of a kind. */
export class QueueWorker<Item extends ClaimedItem> implements BackgroundWorker {
  readonly #context: Runtime
  readonly #kind: WorkKind<Item>
  readonly #claimer: Claimer<Item>
  readonly #loop: BackgroundLoop
  readonly #leases: LeaseKeeper
  readonly #abandoned: AbandonedFunctions
  readonly #starts: CountedStarts
  readonly #lostClaims: LostClaims
  readonly #lostTurns: LostTurns
  readonly #slotHost: SlotHost<Item>
  readonly #sweepPace = new SweepPace()
  /**
   * The monotonic times at which each task is next due. `takeover` is the time from which polls may
   * end other workers' expired leases. It is `Infinity` until a poll has looked for late leases. If
   * there are any, their owners get `RENEWAL_MS_MAX` to renew them. `look` is the next read of all
   * queues after an empty notification.
   */
  readonly #dueMs = {
    poll: -Infinity,
    sweep: -Infinity,
    takeover: -Infinity,
    purge: Infinity,
    look: Infinity,
  }
  #id = ''
  /** What the last successful poll has found. */
  #polled: Polled = { timersFromMs: -Infinity, overdue: null, heldAccounts: [], lateNames: [] }
  /** The monotonic time at which that poll began. */
  #polledMs = Infinity
  /** The monotonic time at which a poll has last failed. */
  #pollFailedMs = -Infinity
  /** The monotonic times of the latest notifications. None arrive through a pooler. */
  readonly #notifiedMs = { named: -Infinity, empty: -Infinity }
  #purgeFromMs = -Infinity
  #unlisten: (() => void) | undefined
  /** Present on a server, where other processes can have workers too. */
  #peers: Peers | undefined
  /** The monotonic time at which all lines have last been swept or asked. */
  #lookedMs = -Infinity
  #isPolling = false
  #endedAttempts = 0

  constructor(context: Runtime, kind: WorkKind<Item>) {
    this.#context = context
    this.#kind = kind
    this.#leases = new LeaseKeeper(context, kind)
    this.#abandoned = new AbandonedFunctions(context, kind, () => void this.#peers?.own.update())
    this.#slotHost = {
      pacing: new Pacing(context.world, this.#leases),
      leases: this.#leases,
      shouldYield: (line, item) =>
        line.isRestricted(item, this.#polled) || this.#claimer.isSlotWanted(line),
      complete: (line, item, json) => this.#complete(line, item, json),
      onOverdue: (line, item) => this.#onOverdue(line, item),
      takePermits: (item, quota, request) => this.#takePermits(item, quota, request),
    }
    this.#starts = new CountedStarts(context, kind, {
      id: () => this.#id,
      spawn: (task) => this.#loop.spawn(task),
      onReturned: () => this.#claimer.wake(),
    })
    this.#lostClaims = new LostClaims(context, kind)
    this.#lostTurns = new LostTurns(context, kind)
    this.#loop = new BackgroundLoop(context, {
      name: `${kind.table} worker`,
      step: (previous) => this.#step(previous),
      idle: {
        dueAt: (bind) => `least(
          ${selectNextWork(kind, kind.queues, bind)},
          ${this.#lostTurns.selectDueAt(bind)}
        )`,
      },
    })
    this.#claimer = new Claimer(context, kind, {
      id: () => this.#id,
      polled: () => (this.#knowsLateLeases && !this.#isDraining ? this.#polled : undefined),
      lostClaims: this.#lostClaims,
      spawn: (task) => this.#loop.spawn(task),
      run: (claimed) => inRootContext(context, () => this.#runAll(claimed)),
    })
    this.#loop.signal.addEventListener('abort', () => {
      for (const attempt of this.#leases.attempts) attempt.interrupt('handover')
    })
  }

  start(): void {
    const { world, database } = this.#context
    this.#id = uuid(world.random, world.clock.wallMs())
    this.#dueMs.purge = this.#nowMs + PURGE_MS
    // The database may just have returned from an outage, in which live workers could not renew
    // their leases. A new worker cannot know that, so it delays the takeover.
    if (!database.exclusive) this.#dueMs.takeover = Infinity
    this.#unlisten = database.listen?.(this.#kind.channel, (name) => this.#onNotification(name))
    this.#lostTurns.start()
    this.#leases.start(this.#id)
    if (database.isServer === true) this.#peers = this.#joinPeers()
    this.#claimer.start()
    this.#loop.start()
  }

  async stop(): Promise<void> {
    this.#unlisten?.()
    this.#peers?.others.stop()
    const graceMs = Math.max(0, this.#context.shutdown?.deadline?.remainingMs() ?? 0)
    await this.#loop.stop({ graceMs, abandonMs: graceMs + HANDOVER_MS })
    await Promise.all([
      this.#claimer.stop().catch((error: unknown) => this.#loop.report(error)),
      this.#lostClaims.release().catch((error: unknown) => this.#loop.report(error)),
      this.#leave(),
    ])
  }

  /**
   * Call it after a commit that has made items ready. Returns true if this worker has a free slot,
   * so that the caller need not notify other processes.
   */
  onReady(name: string): boolean {
    const lines = this.#claimer.lines.filter(({ queue }) => queue.name === name)
    if (lines.length === 0 || this.#isDraining) return false
    this.#look(lines)
    return lines.every((line) => this.#claimer.hasRoom(line))
  }

  /** Call it after a commit that has canceled items. */
  onCanceled(): void {
    this.#leases.check()
  }

  /** Sweeps now. `isIdle` is false until that has happened. */
  lookForWork(): void {
    this.#dueMs.poll = this.#dueMs.sweep = -Infinity
    this.#loop.wake()
  }

  /** True if nothing is running here, and nothing is known that it could claim. */
  get isIdle(): boolean {
    const isLooking = this.#isPolling || this.#dueMs.poll <= this.#nowMs || this.isAwaitingTakeover
    return !isLooking && this.#leases.attempts.length === 0 && this.#claimer.isIdle
  }

  /** The number of attempts that have ended here. */
  get endedAttempts(): number {
    return this.#endedAttempts
  }

  /** True until a poll has been allowed to take over expired leases, which counts their crashes. */
  get isAwaitingTakeover(): boolean {
    return !this.#knowsLateLeases || this.#polled.lateNames.length > 0
  }

  /** False after a start or an outage, until a poll has succeeded (late-leases-hold-their-names in `claimer.ts`). */
  get #knowsLateLeases(): boolean {
    return this.#dueMs.takeover < Infinity && this.#polledMs < Infinity
  }

  get #nowMs(): number {
    return this.#context.world.clock.monotonicMs()
  }

  get #isDraining(): boolean {
    return this.#loop.isStopping || this.#context.shutdown?.deadline !== undefined
  }

  #joinPeers(): Peers {
    const id = this.#id
    const own = new LifelineRecord(this.#context, {
      id,
      isRunningItems: () => this.#leases.attempts.length > 0,
      listAbandoned: () => this.#abandoned.attempts,
    })
    const others = new EndedWorkers(this.#context, this.#kind, {
      id,
      queues: this.#kind.queues,
      onTakenOver: (crashed) => {
        for (const each of crashed) this.#kind.onLeaseExpired(each, PROCESS_ENDED)
        this.lookForWork()
      },
    })
    const onNotification = (worker: string): void => void (worker === id || others.look())
    const unlisten = this.#context.database.listen?.(LIFELINE_CHANNEL, onNotification, (lifeline) =>
      own.onLifeline(lifeline),
    )
    return { own, others, unlisten }
  }

  async #leave(): Promise<void> {
    if (this.#peers !== undefined) {
      const stopped = this.#peers.own.stop()
      this.#peers.unlisten?.()
      await stopped
    }
    await this.#leases.stop()
  }

  #look(lines: readonly Line[]): void {
    for (const line of lines) line.lookIn(0)
    this.#claimer.wake()
  }

  #guessAll(): void {
    for (const line of this.#claimer.lines) line.guess()
    this.#claimer.wake()
  }

  #onNotification(name: string): void {
    if (name.endsWith(DUE_SOON)) return this.#onDueSoon(name.slice(0, -DUE_SOON.length))
    if (name.endsWith(WOKEN)) return this.#leases.look(name.slice(0, -WOKEN.length))
    if (name === ANY_CHANGE) {
      this.#kind.watched?.onAnyChanged()
      return this.#onNotification('')
    }
    this.#leases.look(name)
    this.#peers?.others.onActivity()
    if (name === '') {
      this.#notifiedMs.empty = this.#dueMs.look = this.#nowMs
      this.#loop.wake()
    } else {
      this.#notifiedMs.named = this.#nowMs
      this.onReady(name)
    }
  }

  #onDueSoon(name: string): void {
    if (!this.#kind.queues.some((queue) => queue.name === name)) return
    this.#dueMs.poll = Math.min(this.#dueMs.poll, this.#polledMs + POLL_MS_MIN)
    this.#loop.wake()
  }

  /** Returns the time until the next step. `hasSlept` is true if the loop was suspended as idle. */
  async #step({ hasSlept }: { readonly hasSlept: boolean }): Promise<number> {
    const due = this.#dueMs
    if (hasSlept) due.poll = due.sweep = -Infinity
    if (due.poll <= this.#nowMs) await this.#poll(hasSlept)
    if (due.look <= this.#nowMs) {
      const waitMs = Math.max(LOOK_MS, this.#nowMs - this.#notifiedMs.empty)
      due.look = waitMs < POLL_MS / 2 ? this.#nowMs + waitMs : Infinity
      this.#guessAll()
    }
    if (due.purge <= this.#nowMs) await this.#purge()
    if (this.#lostTurns.dueMs <= this.#nowMs) await this.#checkTurns()
    return Math.min(due.poll, due.purge, due.look, this.#lostTurns.dueMs) - this.#nowMs
  }

  async #poll(hasSlept: boolean): Promise<void> {
    const due = this.#dueMs
    const startedMs = this.#nowMs
    const isSweep = due.sweep <= startedMs
    due.poll = startedMs + POLL_MS
    // A long gap between successful polls suggests a database outage, in which other workers could
    // not renew their leases. The takeover is delayed, unless it is already, so that they can.
    // A lease can be a third old when the outage begins, and other workers may have the default length.
    const leaseMs = Math.min(leaseMsOf(this.#context), LEASE_MS_DEFAULT)
    const wasCutOff = startedMs - this.#polledMs > (2 * leaseMs) / 3 && !hasSlept
    if (wasCutOff && due.takeover <= this.#polledMs) due.takeover = Infinity
    this.#isPolling = true
    if (isSweep) due.sweep = Infinity
    try {
      // This comes first, because the poll would end the leases of those claims as interrupted attempts.
      await this.#lostClaims.release()
      const found = await poll(this.#context.database, this.#kind, {
        queues: this.#kind.queues,
        fromMs: isSweep ? -Infinity : this.#polled.timersFromMs,
        overdue: isSweep ? null : this.#polled.overdue,
        worker: this.#id,
        running: this.#leases.attempts.map(({ lease }) => lease.id),
        mayTakeOver: due.takeover <= startedMs,
      })
      this.#polled = found
      this.#polledMs = startedMs
      due.takeover =
        found.lateNames.length > 0
          ? Math.min(due.takeover, this.#nowMs + RENEWAL_MS_MAX)
          : -Infinity
      const dueInMs = found.wokenCount >= BATCH_ROWS ? 0 : (found.dueInMs ?? POLL_MS)
      due.poll = Math.min(due.poll, this.#nowMs + Math.max(dueInMs, POLL_MS_MIN))
      // A lease that was last renewed before an outage is taken over within this time after it.
      const isAfterOutage =
        startedMs - this.#pollFailedMs < leaseMsOf(this.#context) + RENEWAL_MS_MAX
      const cause = isAfterOutage ? EXPIRED_AFTER_OUTAGE : LEASE_EXPIRED
      for (const each of found.expired) this.#kind.onLeaseExpired(each, cause)
      this.#lookAfter(found, isSweep, startedMs)
      this.#peers?.others.onActivity()
    } catch (error) {
      this.#pollFailedMs = this.#nowMs
      if (hasSlept) due.takeover = Infinity
      throw error
    } finally {
      this.#isPolling = false
      if (isSweep) {
        const nextSweepMs = startedMs + this.#sweepPace.intervalAfter(this.#nowMs - startedMs)
        // `lookForWork` may have asked for another sweep meanwhile.
        due.sweep = Math.min(due.sweep, nextSweepMs)
      }
    }
  }

  /** Makes the claimer look at the lines in which a poll may have found or added turns. */
  #lookAfter({ firstTurns, wokenNames, nowMs }: Poll, isSweep: boolean, startedMs: number): void {
    for (const { name, line, firstMs } of firstTurns)
      this.#claimer.findLine(name, line)?.onSwept(firstMs, nowMs)
    // The lines with turns have just been asked, so this leaves them alone.
    if (isSweep) for (const line of this.#claimer.lines) line.onSweptEmpty(startedMs)
    // While sweeps are rare, because they are slow, all lines are asked from their cursors instead.
    const asksAll = !isSweep && this.#nowMs - this.#lookedMs >= POLL_MS
    if (isSweep || asksAll) this.#lookedMs = this.#nowMs
    if (asksAll) this.#guessAll()
    this.#look(this.#claimer.lines.filter(({ queue }) => wokenNames.includes(queue.name)))
  }

  async #checkTurns(): Promise<void> {
    const error = await this.#lostTurns.check()
    if (error === undefined) return
    this.#loop.report(error)
    this.lookForWork()
  }

  async #purge(): Promise<void> {
    this.#dueMs.purge = this.#nowMs + PURGE_MS
    const nextMs = await purge(this.#context.database, this.#kind, this.#purgeFromMs)
    this.#purgeFromMs = nextMs ?? -Infinity
    if (nextMs === null) return
    this.#dueMs.purge = this.#nowMs + POLL_MS_MIN
    this.#loop.markBusy()
  }

  /** Runs the items of one claim. Resolves when all their attempts have ended. */
  async #runAll({ items, later, sentMs: claimedMs }: Claimed<Item>): Promise<void> {
    const { database } = this.#context
    const quotas = new Map(Array.from(items.keys(), (line) => [line, line.requestedQuota]))
    // On Citus, an item can be visible before the other rows of the transaction that enqueued it.
    let mayRun = true
    if (database.awaitCommits !== undefined)
      await database.awaitCommits().catch((error: unknown) => {
        // Those rows may still be invisible, so the items are handed over, which is not a failure.
        mayRun = false
        this.#loop.report(error)
      })
    const runs: Promise<void>[] = []
    const rated: WorkAttempt[] = []
    const unused = new Set<UnusedStart>()
    const claim = { claimedMs, untilMs: claimedMs + leaseMsOf(this.#context), unused }
    const start = (line: Line, item: Item): void => {
      const slot = new ItemSlot(this.#slotHost, claim, line, item, quotas.get(line))
      const attempt = (slot.attempt = this.#kind.createAttempt(item, slot))
      if (this.#isDraining || !mayRun) attempt.interrupt('handover')
      if (slot.counted !== undefined) rated.push(attempt)
      runs.push(this.#run(line, item, attempt, claimedMs))
    }
    for (const [line, own] of items) for (const item of own) start(line, item)
    if (later !== undefined)
      for await (const [line, own] of later) for (const item of own) start(line, item)
    if (rated[0] !== undefined) {
      const { owner } = rated[0].lease
      const started = Promise.all(rated.map((attempt) => attempt.started))
      this.#loop.spawn(started.then(() => this.#starts.settle(owner, [...unused])))
    }
    await Promise.all(runs)
  }

  #takePermits(item: Item, quota: Quota, request: PermitRequest): Promise<Permits | QuotaUsedUp> {
    const line = this.#claimer.findLine(item.name, quotaLineOf(item.name, quota))
    assert(line !== undefined, 'only the items of declared queues are claimed')
    return this.#starts.takePermits(line, item, quota, request)
  }

  async #run(line: Line, item: Item, attempt: WorkAttempt, claimedMs: number): Promise<void> {
    let outcome: Outcome | undefined
    this.#peers?.own.onStarted()
    try {
      outcome = await this.#leases.run(attempt, line.queue, claimedMs)
      // The regular polls find a later timer in time.
      if (outcome.status === 'scheduled' && (outcome.dueInMs ?? 0) < 2 * POLL_MS) {
        this.#dueMs.poll = Math.min(this.#dueMs.poll, this.#nowMs + POLL_MS_MIN)
        this.#loop.wake()
      }
      this.#kind.onEnded(item, outcome)
    } catch (error) {
      this.#loop.report(error)
    } finally {
      this.#endedAttempts += 1
      if (outcome?.abandoned === undefined) this.#free(line, item, outcome)
      else
        void this.#abandoned
          .keep(item, outcome.abandoned)
          .then(() => this.#free(line, item, outcome))
    }
  }

  #free(line: Line, item: Item, outcome: Outcome | undefined): void {
    line.group.overdue.delete(item)
    if (this.#claimer.free(line, item, outcome)) this.#lookUnlessNotified(line)
  }

  /**
   * A function that may never return gives up its slot, so that a few of them cannot stop the worker. It keeps a slot
   * that the application has asked for as a limit, and it still counts against an override.
   */
  #onOverdue(line: Line, item: Item): void {
    if (line.queue.concurrency.perInstance !== undefined || line.group.overdue.has(item)) return
    this.#free(line, item, { status: 'running', isFailure: true })
    line.group.overdue.add(item)
  }

  #complete(line: Line, item: Item, json: string): Promise<boolean> {
    this.#lookUnlessNotified(line)
    return this.#claimer.complete(line, item, json)
  }

  /** Without notifications, as behind a pooler, the end of an item is the best moment to look for new ones. */
  #lookUnlessNotified(line: Line): void {
    if (this.#nowMs - this.#notifiedMs.named >= POLL_MS) line.guess()
  }
}
