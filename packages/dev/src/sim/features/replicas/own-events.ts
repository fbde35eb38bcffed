/**
 * Checks that a read-your-writes query sees the events of its caller's commands, unless its response
 * is marked as stale. It observes handlers and commits, and never reads a receipt.
 */
import {
  currentContext,
  freshnessesOf,
  type Service,
  type System,
  type TelemetryEvent,
} from 'holdfast/internal'
import { type MonitorViolation, setBounded } from '../../kernel/monitor.ts'
import type { Scheduler } from '../../kernel/scheduler.ts'
import type { Sender, ServedRequest } from './causality.ts'
import type { Commit } from './commit-log.ts'

/** The guarantee lasts for 15 minutes. The rest is a margin for skewed clocks. */
const CHECKED_AGE_US_MAX = 5 * 60_000_000

/** The delivery of one event to one service. */
interface Delivery {
  description?: string
  emittedAtUs?: number
  isHandled?: boolean
  /** Unknown in a sharded service, and if the handler sent no statement. */
  commit?: Commit
}

/** The context of a subscription's handler, or of a batch's. */
type Received = { readonly id: string } | { readonly events: readonly { readonly id: string }[] }

/** True if the service's queries may have to wait for events. */
export function readsOwnEvents({ contract, subscriptions }: Service): boolean {
  return subscriptions.length > 0 && freshnessesOf(contract).includes('read-your-writes')
}

/** The events of one run that callers expect to read. */
export class OwnEvents {
  readonly #scheduler: Scheduler
  readonly #deliveries = new Map<string, Delivery>()
  /** The deliveries that each run of a handler applies, by its span. */
  readonly #bySpan = new WeakMap<object, readonly Delivery[]>()

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler
  }

  /** Records an event of a command, for the readers that the command's release declares. */
  onEmitted(
    request: ServedRequest,
    { service, event, id, isDelayed }: TelemetryEvent & { type: 'event.emitted' },
  ): void {
    if (isDelayed === true) return
    for (const reader of listReaders(request.release, event)) {
      const delivery = this.#find(reader, id)
      delivery.description = `${event} from the caller's ${service}.${request.operation.name}`
      delivery.emittedAtUs = this.#scheduler.nowUs
      request.emitted.add(id)
      request.hasEmitted = true
    }
  }

  /** Wraps a service to record which events its subscriptions have handled. */
  watchSubscriptions(service: Service): Service {
    if (service.subscriptions.length === 0) return service
    const watch = (subscription: Service['subscriptions'][number]): typeof subscription => {
      const run: typeof subscription.handler.run = (context) => {
        this.#onHandled(service.name, context)
        return subscription.handler.run(context)
      }
      return { ...subscription, handler: { ...subscription.handler, run } }
    }
    return { ...service, subscriptions: service.subscriptions.map(watch) }
  }

  onCommit({ span }: Sender, commit: Commit): void {
    for (const delivery of this.#bySpan.get(span) ?? []) delivery.commit ??= commit
  }

  /** A failover can lose an event or its effect, so earlier events are no longer expected. */
  onFailover(): void {
    for (const delivery of this.#deliveries.values()) delete delivery.emittedAtUs
  }

  /** Checks a request whose response is not marked as stale. */
  check({ operation, caller, requiredEvents, seen }: ServedRequest): MonitorViolation | undefined {
    if (operation.kind !== 'query' || operation.freshness !== 'read-your-writes') return undefined
    const { contract, name } = operation
    for (const id of requiredEvents) {
      const {
        description,
        emittedAtUs = -Infinity,
        isHandled,
        commit,
      } = this.#deliveries.get(`${contract} ${id}`) ?? {}
      if (this.#scheduler.nowUs - emittedAtUs > CHECKED_AGE_US_MAX) continue
      if (isHandled === true && (seen?.position ?? Infinity) >= (commit?.position ?? 0)) continue
      return {
        edge: `${caller}>${contract}`,
        check: `${contract}.${name} reads its caller's writes`,
        detail: `it did not see the effect of ${description} at ${(emittedAtUs / 1_000).toFixed(1)} ms, and its response was not marked as stale`,
      }
    }
    return undefined
  }

  #onHandled(service: string, received: Received): void {
    const events = 'events' in received ? received.events : [received]
    const deliveries = events.map(({ id }) => this.#find(service, id))
    for (const each of deliveries) each.isHandled = true
    const span = currentContext()?.trace
    if (span !== undefined) this.#bySpan.set(span, deliveries)
  }

  /** An event can be handled before its producer learns of the commit. */
  #find(service: string, id: string): Delivery {
    const key = `${service} ${id}`
    const delivery = this.#deliveries.get(key) ?? {}
    setBounded(this.#deliveries, key, delivery)
    return delivery
  }
}

function listReaders({ services }: System, type: string): readonly string[] {
  return services
    .filter(readsOwnEvents)
    .filter(({ subscriptions }) =>
      subscriptions.some(({ event }) => `${event.contract}.${event.name}` === type),
    )
    .map(({ name }) => name)
}
