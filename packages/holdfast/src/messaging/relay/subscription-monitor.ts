/**
 * Sends the heartbeat for the subscriptions that this release declares, and tracks the abandoned ones.
 *
 * A subscription is abandoned when it is active but no running instance of the producer declares it: it was removed
 * or rolled back. If the consumer rejects its events too, the relay makes them dead letters that do not block their
 * keys, so that the edge's other subscriptions keep working. They are redriven when the subscription returns.
 */
import { Deadline } from '../../time/index.ts'
import type { Site } from '../../context/index.ts'
import { redrive } from '../dead-letters/dead-letters.ts'
import {
  ABANDONED_MS,
  declaredRoutes,
  HEARTBEAT_MS,
  isProducer,
  readSubscriptions,
  type Route,
  tryActivate,
  undeclaredFix,
  without,
} from '../../outbox/index.ts'
import type { RelayProblem } from './progress.ts'

const RETURNED = { by: 'holdfast', reason: 'the subscription is declared again' }

/** The active subscriptions of one producer, as one of its instances sees them. */
export class SubscriptionMonitor {
  readonly #site: Site
  readonly #declared: readonly Route[]
  /** Edges with a subscription that was abandoned and is declared by this release. */
  readonly #returned = new Map<string, Deadline>()
  #abandoned: readonly Route[] = []
  #nextHeartbeat: Deadline

  constructor(site: Site) {
    this.#site = site
    this.#declared = declaredRoutes(site.system, site.service.name)
    this.#nextHeartbeat = Deadline.in(site.world.clock, 0)
  }

  /** The event types on an edge whose subscription was abandoned at the last heartbeat. */
  abandonedOn(edge: string): readonly string[] {
    return this.#abandoned.filter((each) => each.edge === edge).map(({ event }) => event)
  }

  /** One problem for each abandoned subscription. */
  problems(): readonly RelayProblem[] {
    return this.#abandoned.map(({ edge, event }) => ({
      subject: edge,
      reason: `HF_EVENT_STRANDED: no running instance declares the subscription to ${event}. ${undeclaredFix(edge)}`,
    }))
  }

  /** Sends a heartbeat if one is due. */
  async refresh(): Promise<void> {
    if (!this.#nextHeartbeat.hasPassed() || !isProducer(this.#site)) return
    const { database, service, world } = this.#site
    this.#nextHeartbeat = Deadline.in(world.clock, HEARTBEAT_MS)
    const all = await readSubscriptions(database, this.#declared)
    const active = all.filter(({ event }) => event.startsWith(`${service.name}.`))
    const silent = active.filter(({ isAbandoned }) => isAbandoned)
    this.#abandoned = without(silent, this.#declared)
    // Other relays learn of the return with their next heartbeat, so one redrive is not enough.
    for (const { edge } of without(silent, this.#abandoned))
      this.#returned.set(edge, Deadline.in(world.clock, ABANDONED_MS))
    // A failover to an asynchronous standby can lose an activation.
    await tryActivate(database, without(this.#declared, active))
    await this.#redriveReturned()
  }

  async #redriveReturned(): Promise<void> {
    for (const [edge, until] of this.#returned) {
      await redrive(this.#site.database, { edge, code: 'HF_EVENT_UNKNOWN' }, RETURNED)
      if (until.hasPassed()) this.#returned.delete(edge)
    }
  }
}
