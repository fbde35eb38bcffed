/**
 * The pressure on one instance of a service: how long its work waits before it is begun, how long it
 * then takes, and what follows from both for the next request.
 *
 * Intuition: in Node the queue is not a list that could be counted. It is in the sockets and in the
 * event loop: while one handler computes, everybody waits. So a timer is set while there is work, and
 * how much later than planned it runs is how long everything waits. Waiting for a turn (`handler-scheduler.ts`) and
 * for a session of the database are the other queues. The admission decides on the longest.
 *
 * Invariants:
 *   Q1. Service times are learnt only from requests that had the process to themselves from the first
 *       byte to the last. All others contain the wait for their neighbours, and a target learnt from
 *       waits would rise with the overload that it shall show.
 *   Q2. A request is refused for lack of time only while another of its operation runs: the first one
 *       always comes in, so that an estimate that was wrong is corrected.
 *   Q3. Without work there is no timer, but for the last `PROBE_MS`.
 *   Q4. Who made room for a newcomer counts as gone from that moment, and is told so once.
 *
 * Source: the overload study behind ADR 0009: under overload the count of requests in flight stayed at
 * 1 to 2 while callers timed out; of those let in at 1.2 times the capacity, 94 % were in time where
 * the median was asked for, 99 % with the upper tail, 35 % where only the expired were refused.
 */
import { Admission, type Guest, QueueTime, RecentLatency, WaitingLine } from '../../policy/index.ts'
import type { World } from '../../world/index.ts'
import { Turns } from './handler-scheduler.ts'

/** How often the lag of the event loop is measured while there is work, in ms. */
const PROBE_MS = 10

/**
 * Work may wait so long for its turn or its session before that counts as delay, in ms: sessions are
 * few on purpose, and a short queue is how a burst is served.
 */
const PATIENCE_MS = 80

/** Fewer solo samples say nothing about the tail. */
const SAMPLES_MIN = 20

/**
 * Who computes keeps everybody waiting, and one hiccup makes all who wait for a turn late: their queue is
 * kept so much shorter than it could be.
 */
const TURNS_RESERVE = 1.5

/** A session that is late is late for one: whoever is then called too late costs the others nothing. */
const SESSIONS_RESERVE = 1.1

/** Of the service times, this share shall fit into what is left. */
const SHARE = 0.9

/** A request at the door. */
export interface Newcomer extends Guest {
  readonly operation: string
}

/** A request that was let in. */
export interface Stay extends Newcomer {
  readonly beganMs: number
  readonly number: number
  /** How many were inside when it came, itself included. */
  readonly place: number
  /** How long it waited in queues of this process. */
  waitedMs: number
  /** How long it asked its neighbours. */
  askedMs: number
  /** How long its body took to arrive. The sender controls this, so it is not part of the service time. */
  uploadMs: number
  /** True once its handler has begun. */
  isWorking: boolean
  /** True once it had to make room for a newcomer: nobody waits for its answer any more. */
  isDisplaced: boolean
  /** Called in that moment. */
  readonly onDisplaced: () => void
}

/** What an instance knows of its own load. */
export class Pressure {
  readonly admission: Admission
  readonly turns: Turns
  readonly #world: World
  readonly #tookMs = new Map<string, RecentLatency>()
  readonly #queueTime = new QueueTime()
  readonly #line = new WaitingLine<Stay>()
  readonly #inside = new Map<string, number>()
  #stays = 0
  #insideInAll = 0
  /** Whose handlers have begun. Who still sends his body is ahead of nobody. */
  #working = 0
  /** When the probe should run; `undefined` while none is set. */
  #probeAtMs: number | undefined
  #cancelProbe = (): void => {}
  #hasWorkSince = false
  #lagMs = 0

  constructor(world: World) {
    this.#world = world
    this.admission = new Admission({}, world.clock.monotonicMs())
    this.turns = new Turns(world)
  }

  /** How long the oldest work has waited for the event loop: the last lag, or a stall that still lasts. */
  lagMs(nowMs: number): number {
    return Math.max(this.#lagMs, this.stallMs(nowMs))
  }

  /** A stall that still lasts. One that is over is one delay among others: it may have been a pause for garbage. */
  stallMs(nowMs: number): number {
    return this.#probeAtMs === undefined ? 0 : Math.max(0, nowMs - this.#probeAtMs)
  }

  /** How long a request that arrives now has waited unseen, in the mean: before it was read, in ms. */
  unseenMs(nowMs: number): number {
    // Who came while the loop stood still came at any moment of that time.
    return this.lagMs(nowMs) / 2
  }

  /** What a request of this operation needs, in ms; 0 while nobody can know, or nobody runs (Q2). */
  neededMs(operation: string, nowMs: number): number {
    if ((this.#inside.get(operation) ?? 0) === 0) return 0
    // Before the first of a line had his turn, it is known how long they compute who wait there.
    const computingMs = this.turns.lineMs
    const queueMs = this.#queueTime.expectedMs(this.#line.length + this.#working, nowMs)
    const sessionsMs = Math.max(0, queueMs - computingMs)
    const queuedMs = TURNS_RESERVE * computingMs + SESSIONS_RESERVE * sessionsMs
    const aloneMs = this.aloneMs(operation, nowMs)
    // Without samples a lag proves nothing: it may be that of a process which has just begun.
    return Math.max(queuedMs, aloneMs === 0 ? 0 : this.lagMs(nowMs)) + aloneMs
  }

  /** What is still to be done of a request that is inside, in ms; 0 if no other of its operation is (Q2). */
  restMs({ operation, askedMs }: Stay, nowMs: number): number {
    if ((this.#inside.get(operation) ?? 0) < 2) return 0
    return Math.max(0, this.aloneMs(operation, nowMs) - askedMs)
  }

  /** What an operation needs that has the process to itself, in ms; 0 while that is not known. */
  aloneMs(operation: string, nowMs: number): number {
    const tookMs = this.#tookMs.get(operation)
    if (tookMs === undefined || tookMs.samples(nowMs) < SAMPLES_MIN) return 0
    return tookMs.quantile({ share: SHARE, nowMs }) ?? 0
  }

  /** What a request would need that can neither be served in time nor take another's place, in ms. */
  lackingMs(newcomer: Newcomer, nowMs: number): number | undefined {
    const neededMs = this.neededMs(newcomer.operation, nowMs)
    const isHopeless = newcomer.untilMs - nowMs < neededMs
    return isHopeless && this.#inTheWayOf(newcomer, nowMs) === undefined ? neededMs : undefined
  }

  /** One was let in. Where the queue is too long for it, whoever waits longest makes room. */
  enter(newcomer: Newcomer, onDisplaced: () => void, beganMs: number = this.#nowMs()): Stay {
    const { operation, untilMs, importance } = newcomer
    if (untilMs - beganMs < this.neededMs(operation, beganMs)) {
      const inTheWay = this.#inTheWayOf(newcomer, beganMs)
      if (inTheWay !== undefined) this.#displace(inTheWay)
    }
    this.#stays += 1
    this.#insideInAll += 1
    this.#inside.set(operation, (this.#inside.get(operation) ?? 0) + 1)
    this.#probe(beganMs)
    const [number, place] = [this.#stays, this.#insideInAll]
    return {
      operation,
      untilMs,
      importance,
      beganMs,
      number,
      place,
      waitedMs: 0,
      askedMs: 0,
      uploadMs: 0,
      isWorking: false,
      isDisplaced: false,
      onDisplaced,
    }
  }

  /** It was answered. One `leave` for each `enter`. */
  leave(stay: Stay, nowMs: number = this.#nowMs()): void {
    if (stay.isDisplaced) return
    const { operation, beganMs, number, place } = stay
    const tookMs = nowMs - beganMs - stay.uploadMs
    const wasAlone = place === 1 && number === this.#stays
    this.#goes(stay)
    this.admission.finish({ tookMs: wasAlone ? tookMs : undefined, nowMs })
    if (!wasAlone) return
    const known = this.#tookMs.get(operation) ?? new RecentLatency()
    this.#tookMs.set(operation, known)
    known.record({ tookMs, nowMs })
  }

  /** Nobody comes any more. */
  close(): void {
    this.#cancelProbe()
    this.#probeAtMs = undefined
  }

  /** It waits for its turn, or for a session of the database. */
  waits(stay: Stay): void {
    this.#line.join(stay)
  }

  /** It waited so long for its turn, or its transaction for a session. */
  waited(stay: Stay, source: 'queue' | 'database', waitedMs: number): void {
    stay.waitedMs += waitedMs
    this.#line.leave(stay)
    this.admission.waited(source, Math.max(0, waitedMs - PATIENCE_MS))
  }

  /** It has left all queues: its handler begins. */
  begins(stay: Stay, nowMs: number = this.#nowMs()): void {
    const { waitedMs } = stay
    if (!stay.isWorking) this.#working += 1
    stay.isWorking = true
    this.#queueTime.learn({ waitedMs, nowMs })
  }

  /** Nobody, where it is not the queue that makes the newcomer late. */
  #inTheWayOf(newcomer: Newcomer, nowMs: number): Stay | undefined {
    const leastMs = this.lagMs(nowMs) + this.aloneMs(newcomer.operation, nowMs)
    if (newcomer.untilMs - nowMs < leastMs) return undefined
    return this.#line.inTheWayOf(newcomer, nowMs)
  }

  #displace(stay: Stay): void {
    stay.isDisplaced = true
    this.#goes(stay)
    this.turns.drop(stay)
    stay.onDisplaced()
  }

  #goes(stay: Stay): void {
    this.#line.leave(stay)
    if (stay.isWorking) this.#working -= 1
    this.#insideInAll -= 1
    this.#inside.set(stay.operation, (this.#inside.get(stay.operation) ?? 1) - 1)
  }

  #probe(nowMs: number): void {
    this.#hasWorkSince = true
    if (this.#probeAtMs !== undefined) return
    this.#probeAtMs = nowMs + PROBE_MS
    this.#hasWorkSince = false
    this.#cancelProbe = this.#world.timers.after(PROBE_MS, () => this.#probed())
  }

  #probed(): void {
    const nowMs = this.#nowMs()
    this.#lagMs = Math.max(0, nowMs - (this.#probeAtMs ?? nowMs))
    this.#probeAtMs = undefined
    this.admission.waited('loop', this.#lagMs)
    if (this.#insideInAll > 0 || this.#hasWorkSince) this.#probe(nowMs)
    else this.#lagMs = 0
  }

  #nowMs(): number {
    return this.#world.clock.monotonicMs()
  }
}
