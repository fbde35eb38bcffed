/**
 * The stage in which a read-your-writes query waits for the events of its caller's commands.
 *
 * Invariants:
 *   receipts-are-applied-or-stale: The query sees the effect of every event that its receipts name, or its response is
 *     marked as stale. It does not fail, because forged receipts could then open the callers' circuit breakers.
 *   receipt-waiters-are-bounded: Waiters take at most a quarter of the instance's requests, and one account a quarter
 *     of those. Other queries look for their events once.
 *   receipt-responses-are-not-cached: No HTTP cache stores the response. A caller drops a receipt once it is applied,
 *     so its next request would match a response from before its write.
 */
import {
  emittedAtMs,
  inboxIdOf,
  isPlaceholder,
  isUnknownWrites,
  readerSuffix,
} from '../../../calls/positions/receipts.ts'
import type { ServiceContext } from '../../context/service-context.ts'
import { awaitsEvents, findEventDependents } from '../../model/read-models.ts'
import { REQUESTS_IN_FLIGHT_MAX } from '../../../core/model/limits.ts'
import { accountNameOf } from '../../../core/telemetry/context.ts'
import { staleDegradation } from '../../../calls/protocol/degraded.ts'
import { header } from '../../../core/http/headers.ts'
import { isSessionRead } from '../positions.ts'
import type { Interceptor, RequestContext, ServerContext } from '../types.ts'
import { InboxWatcher } from './inbox-watcher.ts'

const WAITERS_MAX = REQUESTS_IN_FLIGHT_MAX / 4
const WAITERS_PER_ACCOUNT_MAX = WAITERS_MAX / 4
const WAIT_MS_MAX = 5_000

/** An older event is in a backlog or is a dead letter, so waiting would only slow every query. */
const AWAITED_AGE_MS_MAX = 30_000

/** Creates the stage, if a read-your-writes query of the service can depend on events. */
export function awaitEvents({ serviceContext }: ServerContext): Interceptor | undefined {
  const { service, system } = serviceContext
  if (!findEventDependents(system.services).has(service.name)) return undefined
  const barrier = awaitsEvents(service) ? new EventBarrier(serviceContext) : undefined
  return {
    onRequest: (incoming) => (isSessionRead(incoming) ? barrier?.pass(incoming) : undefined),
    onResponse: (incoming, reply) => {
      if (reply === undefined || !isSessionRead(incoming)) return
      if (reply.headers['cache-control']?.startsWith('no-store') !== true)
        reply.headers['cache-control'] = 'no-store'
      // A denial by a rule may also rest on stale data.
      if (incoming.degraded !== undefined) reply.headers[header.degraded] = incoming.degraded
    },
  }
}

class EventBarrier {
  readonly #context: ServiceContext
  readonly #suffix: string
  readonly #inbox: InboxWatcher
  /** The account of each waiter. */
  readonly #waiting = new Map<RequestContext, string>()

  constructor(context: ServiceContext) {
    this.#context = context
    this.#suffix = readerSuffix(context.service.name)
    this.#inbox = new InboxWatcher(context)
  }

  /** Resolves when the query may run. */
  async pass(incoming: RequestContext): Promise<undefined> {
    const { replicas, service, world } = this.#context
    const { positions } = incoming
    const own = positions.receipts.all.filter(
      (each) => each.endsWith(this.#suffix) || isUnknownWrites(each),
    )
    const applied = own.length === 0 ? [] : await this.#findApplied(incoming, own)
    // The primary's position takes the place of the receipts.
    if (replicas !== undefined && applied.length > 0)
      await replicas.track(positions, async () => {})
    else if (applied.length > 0) positions.setLatest([service.name])
    positions.receipts.remove(applied)
    if (applied.length === own.length) return
    const oldestMs = Math.min(...own.filter((each) => !applied.includes(each)).map(emittedAtMs))
    incoming.degraded = staleDegradation(Math.max(0, world.clock.wallMs() - oldestMs))
  }

  async #findApplied(incoming: RequestContext, own: readonly string[]): Promise<readonly string[]> {
    const { clock } = this.#context.world
    const { admitted, deadline } = incoming
    const sinceMs = clock.monotonicMs()
    const receipts = own.filter((each) => !isPlaceholder(each))
    const young = receipts.filter((each) => clock.wallMs() - emittedAtMs(each) < AWAITED_AGE_MS_MAX)
    const missing = await this.#inbox.findMissing(
      receipts.map(inboxIdOf),
      this.#admit(incoming) ? young.map(inboxIdOf) : [],
      Math.min(WAIT_MS_MAX, deadline.remainingMs() / 2),
    )
    this.#waiting.delete(incoming)
    // As with an upload, the caller controls this time, so it must not make the service shed others.
    if (admitted !== undefined) admitted.uploadMs += clock.monotonicMs() - sinceMs
    return receipts.filter((each) => !missing.has(inboxIdOf(each)))
  }

  /** Takes a place among the waiters, if there is one (receipt-waiters-are-bounded). */
  #admit(incoming: RequestContext): boolean {
    const account = accountNameOf(incoming.principal) ?? incoming.client?.id ?? incoming.caller
    const taken = [...this.#waiting.values()].filter((each) => each === account).length
    if (this.#waiting.size >= WAITERS_MAX || taken >= WAITERS_PER_ACCOUNT_MAX) return false
    this.#waiting.set(incoming, account)
    return true
  }
}
