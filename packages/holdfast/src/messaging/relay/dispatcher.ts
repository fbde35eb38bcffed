/**
 * The way out of one edge: reads what is due, sends it, and writes down what came of it.
 *
 * Intuition: a message costs round trips, and nearly all of them are the same for one message as for a
 * hundred. So while all is well the partitions of an edge are read and sent as one. As soon as something
 * fails they go apart, so that a message that hangs holds up a quarter of the edge and not all of it.
 *
 * Invariants:
 *   V1. What was delivered is taken out before anything else of its partition is sent.
 *   V2. After a failure, the partitions go apart for APART_MS.
 *   V3. No transaction is open while a message is in the air.
 *   V4. A kind of event that always fails keeps no other waiting, but for what stands behind it in its key.
 *   V5. After a process has died, each attempt is written down before it is made. Whoever dies of a message cannot say
 *       so, and it would be sent again for ever; like this it is a dead letter after as many deaths as others have tries.
 */
import { Deadline } from '../../time/index.ts'
import { HoldfastError, isHoldfastError } from '../../errors/index.ts'
import { DELIVERY_MS_MAX, type EventEdge, type System } from '../../model/index.ts'
import type { Site } from '../../context/index.ts'
import {
  countOn,
  exchange,
  type Failure,
  type Marks,
  postpone,
  type Queued,
  remove,
} from '../../outbox/index.ts'
import { sendBatch, type Sent, type Undelivered, type Ways } from './send-batch.ts'
import type { Broker } from '../broker/broker.ts'
import { Epidemic } from './event-type-breaker.ts'
import type { Message } from '../envelope/message.ts'
import { Outage } from './consumer-backoff.ts'
import { Portion } from './batch-sizer.ts'
import { FailureStreaks, type RelayProblem } from './progress.ts'
import { describe, type Fault, isAway, isUnhandled, judge, type Verdict } from './retry-policy.ts'
import { LEASE_MS } from './partition-leases.ts'

/**
 * Messages of one partition that are read at once: five portions. A reading passes over whatever the
 * server could not clear away yet, so few and large ones keep an old snapshot from slowing it down.
 */
const BATCH_MAX = 500

/** For so long the partitions of an edge go apart after a failure, in ms. */
const APART_MS = 30_000

/** When to go on. */
export interface Course {
  readonly mayGoOn: () => boolean
  /** True while a message may be the death of whoever delivers it. */
  readonly isWary: () => boolean
  /** Called before each reading: what is written after it may be missed by it. */
  readonly reading: () => void
  /** True if something was written since then, as far as is known. */
  readonly isNews: () => boolean
  /** Called with how many were acknowledged. */
  readonly delivered: (count: number) => void
  readonly markOf: Marks
}

/** What is known of a message before it is sent, if that is the last thing that is done. */
const DEADLY = new HoldfastError('HF_CALL_LOST', {
  detail: 'the process that delivered it ended meanwhile',
})

type Going = Pick<Course, 'mayGoOn' | 'isWary'>

/** What carries the messages of one edge. */
export class Delivery {
  readonly #site: Site
  readonly #broker: Broker
  readonly #edge: EventEdge
  readonly #skips: readonly string[]
  readonly #outage: Outage
  readonly #epidemic: Epidemic
  readonly #portions = new Map<number | 'all', Portion>()
  readonly #isTogether: boolean
  readonly #isMany: boolean
  readonly #unreachable: FailureStreaks
  /** The event types on this edge whose subscription is abandoned (`subscription-monitor.ts`). */
  readonly #abandoned: () => readonly string[]
  #apart: Deadline

  constructor(site: Site, broker: Broker, edge: EventEdge, abandoned: () => readonly string[]) {
    const { clock, random } = site.world
    this.#site = site
    this.#broker = broker
    this.#edge = edge
    this.#abandoned = abandoned
    this.#unreachable = new FailureStreaks(clock)
    // As the outbox names them.
    this.#skips = edge.skips.map((name) => `${edge.source}.${name}`)
    this.#outage = new Outage(clock, random)
    this.#epidemic = new Epidemic(
      { clock, random },
      edge.events.map((name) => `${edge.source}.${name}`),
    )
    // In binary mode a request holds one event; a broker that keeps messages has a form of its own.
    const isOneByOne = edge.mode === 'binary' && broker.intake === undefined
    this.#isMany = broker.deliverAll !== undefined && !isOneByOne && !asksFirst(site.system, edge)
    // A broker that keeps messages has a queue for each partition.
    this.#isTogether = this.#isMany && broker.intake === undefined
    this.#apart = Deadline.in(clock, 0)
  }

  /** True while the consumer should be left alone. */
  get isPaused(): boolean {
    return this.#outage.isOn() || this.#epidemic.isEverywhere
  }

  /** True while this process could not reach the consumer for so long that another should try. */
  get isForOthers(): boolean {
    return this.#outage.pauseMs > LEASE_MS
  }

  /** Reports the consumer or broker if it has been unreachable for some time. */
  problems(): readonly RelayProblem[] {
    return this.#unreachable.problems()
  }

  /** Those of the partitions that are due, in groups that are delivered independently. */
  groupsOf(parts: readonly number[]): readonly (readonly number[])[] {
    return this.#isTogether && this.#apart.hasPassed() ? [parts] : parts.map((each) => [each])
  }

  /**
   * Delivers some partitions until nothing can be delivered now. True if it ended before that, because
   * partitions that were together must go apart.
   */
  async deliver(parts: readonly number[], course: Course): Promise<boolean> {
    const { database } = this.#site
    const { mayGoOn, markOf } = course
    const mustPart = (): boolean => parts.length > 1 && !this.#apart.hasPassed()
    const goesOn = (): boolean => mayGoOn() && !this.isPaused && !mustPart()
    const edge = this.#edge.name
    let delivered: readonly Queued[] = []
    while (goesOn()) {
      course.reading()
      const { resting } = this.#epidemic
      const skips = [...this.#skips, ...this.#abandoned()]
      const { messages, isAll } = await exchange(
        database,
        { edge, parts },
        { limit: BATCH_MAX, skips, resting, delivered, markOf },
      )
      const sent = await this.#send(messages, parts, { mayGoOn: goesOn, isWary: course.isWary })
      delivered = sent.delivered
      course.delivered(delivered.length)
      if (sent.undelivered.length + sent.spared.length > 0) {
        await remove(database, edge, delivered)
        delivered = []
      }
      const postponed =
        (await this.#postpone(sent.undelivered)) + (await this.#setAside(sent.spared))
      if (sent.delivered.length + postponed === 0) break
      if (isAll && sent.delivered.length === messages.length && !course.isNews()) break
    }
    await remove(database, edge, delivered)
    return mustPart()
  }

  /** Sends what was read, and states what was delivered. */
  async #send(batch: readonly Queued[], parts: readonly number[], going: Going): Promise<Sent> {
    const { clock } = this.#site.world
    const readAtMs = clock.monotonicMs()
    const size = this.#portion('all').size
    const sent =
      parts.length > 1 && batch.length <= size
        ? await sendBatch(batch, this.#ways('all', going))
        : await this.#sendApart(batch, parts, going)
    countOn(this.#site.database, this.#edge.name, -sent.delivered.length)
    const sinceReadMs = clock.monotonicMs() - readAtMs
    for (const each of sent.delivered) {
      this.#site.observe({
        fact: 'delivered',
        ...this.#named(each),
        attempts: each.attempts + 1,
        lagMs: each.ageMs + sinceReadMs,
      })
    }
    return sent
  }

  async #sendApart(
    batch: readonly Queued[],
    parts: readonly number[],
    going: Going,
  ): Promise<Sent> {
    const all = await Promise.all(
      parts.map((part) =>
        sendBatch(
          batch.filter((each) => each.part === part),
          this.#ways(part, going),
        ),
      ),
    )
    return {
      delivered: all.flatMap((each) => each.delivered),
      undelivered: all.flatMap((each) => each.undelivered),
      spared: all.flatMap((each) => each.spared),
    }
  }

  #ways(stream: number | 'all', { mayGoOn, isWary }: Going): Ways {
    const { target, name } = this.#edge
    const portion = this.#portion(stream)
    const { clock } = this.#site.world
    const send = (messages: readonly Queued[], sending: () => Promise<void>): Promise<void> =>
      this.#heeding(messages, isWary() ? () => this.#survive(messages, sending) : sending)
    const one = (message: Queued): Promise<void> =>
      send([message], () => this.#broker.deliver(target, messageOf(name, message), DELIVERY_MS_MAX))
    const many = async (messages: readonly Queued[]): Promise<void> => {
      const [first] = messages
      if (first !== undefined && messages.length === 1) return one(first)
      const startedMs = clock.monotonicMs()
      const all = messages.map((each) => messageOf(name, each))
      try {
        await send(messages, async () => this.#broker.deliverAll?.(target, all, DELIVERY_MS_MAX))
        portion.succeeded(clock.monotonicMs() - startedMs)
      } catch (error) {
        portion.failed()
        throw error
      }
    }
    return {
      one,
      ...(this.#isMany ? { many } : {}),
      manyMax: () => portion.size,
      mayGoOn,
      isResting: ({ head }) => this.#epidemic.isResting(head.event),
    }
  }

  #portion(stream: number | 'all'): Portion {
    const portion = this.#portions.get(stream) ?? new Portion()
    this.#portions.set(stream, portion)
    return portion
  }

  /** Sends, and learns from it whether the consumer can be reached, and whether it can use anything. */
  async #heeding(messages: readonly Queued[], send: () => Promise<void>): Promise<void> {
    try {
      await send()
      this.#outage.end()
      this.#unreachable.succeeded(this.#edge.name)
      for (const event of new Set(messages.map(({ head }) => head.event)))
        this.#epidemic.delivered(event)
    } catch (error) {
      if (!isAway(error)) {
        this.#apart = Deadline.in(this.#site.world.clock, APART_MS)
        this.#blame(messages, error)
      }
      // At once and not with the batch: the other keys in the air must not try as well.
      if (isAway(error)) {
        this.#outage.extend(error)
        this.#unreachable.failed(this.#edge.name, error)
      }
      throw error
    }
  }

  /** Several that failed together say nothing about each of them. */
  #blame([message, ...others]: readonly Queued[], error: unknown): void {
    // What is too old dies at once and makes room: it is no reason to go slower.
    if (message === undefined || others.length > 0 || isHoldfastError(error, 'HF_EVENT_EXPIRED'))
      return
    if (this.#faultOf(message, error) === 'of the subscription') return
    this.#epidemic.failed({ id: message.id, event: message.head.event }, error)
  }

  #faultOf({ head: { event } }: Queued, failure: unknown): Fault {
    if (isUnhandled(failure) && this.#abandoned().includes(event)) return 'of the subscription'
    return this.#epidemic.isAmong(event) ? 'of the consumer' : 'of the message'
  }

  /** Writes down the failures that count for a message, states all, and counts the former. */
  async #postpone(undelivered: readonly Undelivered[]): Promise<number> {
    const judged = undelivered.map(({ message, failure }) => ({
      message,
      verdict: judge(
        failure,
        message.attempts,
        this.#site.world.random,
        this.#faultOf(message, failure),
      ),
    }))
    const failures = judged.flatMap(({ message, verdict }) => failureOf(message, verdict))
    await postpone(this.#site.database, this.#edge.name, failures)
    for (const { message, verdict } of judged) {
      this.#site.observe({
        fact: 'undelivered',
        ...this.#named(message),
        attempts: verdict.verdict === 'away' ? message.attempts : verdict.attempts,
        retryInMs: this.#retryInMs(verdict),
        error: verdict.error,
      })
    }
    return failures.length
  }

  /** Sends what may end this process: that it did is written down before, and taken back where nothing was tried. */
  async #survive(messages: readonly Queued[], send: () => Promise<void>): Promise<void> {
    const { database, world } = this.#site
    const deaths = messages.map((each) =>
      failureOf(each, judge(DEADLY, each.attempts, world.random)),
    )
    await postpone(database, this.#edge.name, deaths.flat())
    try {
      await send()
      // Now, for what else is in the air may be the end.
      await remove(database, this.#edge.name, messages)
    } catch (error) {
      const alive = messages.map((each) => ({ ...each, error: describe(error), delayMs: 0 }))
      if (isAway(error)) await postpone(database, this.#edge.name, alive)
      throw error
    }
  }

  /** Makes room for other kinds, and counts what was in their way: what failed is not read while its kind rests. */
  async #setAside(spared: readonly Queued[]): Promise<number> {
    const epidemic = this.#epidemic
    if (epidemic.isEverywhere) return 0
    const failures = spared
      .filter(({ hasFailed, head }) => !hasFailed && epidemic.isResting(head.event))
      .map(({ part, seq, id, attempts, head }) => {
        const error = describe(epidemic.failureOf(head.event))
        return { part, seq, id, attempts, error, delayMs: 0 }
      })
    await postpone(this.#site.database, this.#edge.name, failures)
    epidemic.setAside(failures.length)
    return failures.length
  }

  #retryInMs(verdict: Verdict): number | undefined {
    if (verdict.verdict === 'away') return this.#outage.remainingMs()
    return verdict.verdict === 'again' ? verdict.delayMs : undefined
  }

  #named({ id, key, head }: Queued): {
    service: string
    edge: string
    event: string
    id: string
    key: string
  } {
    const { service } = this.#site
    return { service: service.name, edge: this.#edge.name, event: head.event, id, key }
  }
}

/** What is written to the row of a message; nothing if the verdict says nothing about it. */
function failureOf({ part, seq, id }: Queued, verdict: Verdict): readonly Failure[] {
  if (verdict.verdict === 'away') return []
  const { error, attempts } = verdict
  const delayMs = verdict.verdict === 'dead' ? undefined : verdict.delayMs
  return [{ part, seq, id, error, attempts, delayMs }]
}

/** True if a handler calls its neighbours first: many of those in a row take too long for one answer. */
function asksFirst({ services }: System, { source, target }: EventEdge): boolean {
  const subscriptions = services.find(({ name }) => name === target)?.subscriptions ?? []
  return subscriptions.some(
    ({ event, handler }) => event.contract === source && handler.ask !== undefined,
  )
}

function messageOf(edge: string, { id, key, body, head, attempts }: Queued): Message {
  return {
    id,
    edge,
    event: head.event,
    key,
    payload: body,
    time: head.time,
    traceparent: head.traceparent,
    ...(head.since === undefined ? {} : { since: head.since }),
    ...(head.stamp === undefined ? {} : { stamp: head.stamp }),
    ...(head.version === undefined ? {} : { version: head.version }),
    attempt: attempts + 1,
  }
}
