/**
 * Sends the heartbeat for the subscriptions that this release declares, and tracks the abandoned
 * ones.
 *
 * A subscription is abandoned when it is active but no running instance of the producer declares
 * it: it was removed or rolled back. If the consumer rejects its events too, the relay makes them
 * dead letters that do not block their keys, so that the edge's other subscriptions keep working.
 * They are redriven when the subscription returns.
 */
import { Deadline } from '../../base/time/deadline.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import { redrive } from '../dead-letters.ts'
import {
  declaredRoutes,
  isProducer,
  listSentContracts,
  readSubscriptions,
  type Route,
  subtractRoutes,
  tryActivate,
} from '../outbox/subscriptions.ts'
import { ABANDONED_MS, HEARTBEAT_MS } from '../../queue/orphans.ts'

const RESTORED_DECISION = { by: 'holdfast', reason: 'the subscription is declared again' }

/** The active subscriptions of one producer, as one of its instances sees them. */
export class SubscriptionMonitor {
  readonly #runtime: Runtime
  readonly #declared: readonly Route[]
  /** Edges with a subscription that was abandoned and is declared by this release. */
  readonly #restoredEdges = new Map<string, Deadline>()
  #abandoned: readonly Route[] = []
  #nextHeartbeat: Deadline

  constructor(runtime: Runtime) {
    this.#runtime = runtime
    this.#declared = declaredRoutes(runtime.work, runtime.work.name)
    this.#nextHeartbeat = Deadline.in(runtime.world.clock, 0)
  }

  /** True if the subscription was abandoned at the last heartbeat. */
  isAbandoned(edge: string, event: string): boolean {
    return this.#abandoned.some((each) => each.edge === edge && each.event === event)
  }

  /** The time until `refresh` has something to do, in milliseconds. */
  get dueInMs(): number {
    return isProducer(this.#runtime) ? this.#nextHeartbeat.remainingMs() : HEARTBEAT_MS
  }

  /** Sends a heartbeat if one is due. */
  async refresh(): Promise<void> {
    if (!this.#nextHeartbeat.hasPassed() || !isProducer(this.#runtime)) return
    const { database, world } = this.#runtime
    this.#nextHeartbeat = Deadline.in(world.clock, HEARTBEAT_MS)
    const all = await readSubscriptions(database, this.#declared)
    const contracts = listSentContracts(this.#runtime)
    const active = all.filter(({ event }) => contracts.some((each) => event.startsWith(`${each}.`)))
    const withoutHeartbeat = active.filter(({ isAbandoned }) => isAbandoned)
    this.#abandoned = subtractRoutes(withoutHeartbeat, this.#declared)
    // Keep redriving for a while: other relays go on dead-lettering these events until their next
    // heartbeat shows that the subscription is back.
    for (const { edge } of subtractRoutes(withoutHeartbeat, this.#abandoned))
      this.#restoredEdges.set(edge, Deadline.in(world.clock, ABANDONED_MS))
    // A failover to an asynchronous standby can lose an activation.
    await tryActivate(database, subtractRoutes(this.#declared, active))
    await this.#redriveRestored()
  }

  async #redriveRestored(): Promise<void> {
    for (const [edge, until] of this.#restoredEdges) {
      await redrive(
        this.#runtime.database,
        { edge, code: 'HF_EVENT_NO_SUBSCRIPTION' },
        RESTORED_DECISION,
      )
      if (until.hasPassed()) this.#restoredEdges.delete(edge)
    }
  }
}
