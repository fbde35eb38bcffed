/**
 * The built-in invariants, which are checked on every edge in addition to the scenario's own
 * checks.
 *
 * Every simulation verifies from outside what edge policies guarantee about retries, deadlines and
 * idempotency. A violation names the edge. Messages already carry the deadline, attempt number,
 * call ID and idempotency key, so the services need no instrumentation and behave the same when
 * monitored.
 *
 * Invariants:
 *   monitors-only-observe: Monitors draw no random numbers, set no timers and modify no messages.
 *   monitors-are-conservative: Monitors are conservative. A reported violation is real, regardless of the injected
 *     faults.
 */
import type { System, TelemetryEvent, WireResponse } from 'holdfast/internal'
import { DeadlineMonitor } from './deadlines.ts'
import { IdempotencyMonitor } from './idempotency.ts'
import { RetryMonitor } from './retry-budget.ts'
import type {
  MonitorViolation,
  Monitor,
  Participant,
  ObservedMessage,
} from '../../kernel/monitor.ts'

/** Forwards each observation to all monitors of one run. */
export class Monitors implements Monitor {
  readonly #deadlines: DeadlineMonitor
  readonly #retries: RetryMonitor
  readonly #idempotency: IdempotencyMonitor
  readonly #onViolation: (violation: MonitorViolation) => void

  constructor(options: {
    readonly system: System
    readonly previousVersion: System | undefined
    /** Returns the true simulated time, which clock faults do not affect. */
    readonly nowMs: () => number
    readonly onViolation: (violation: MonitorViolation) => void
  }) {
    const { system, previousVersion, nowMs } = options
    const systems = previousVersion === undefined ? [system] : [system, previousVersion]
    this.#deadlines = new DeadlineMonitor(systems)
    this.#retries = new RetryMonitor(systems)
    this.#idempotency = new IdempotencyMonitor(system, nowMs)
    this.#onViolation = options.onViolation
  }

  onSend(message: ObservedMessage): undefined {
    this.#report(this.#deadlines.onSend(message) ?? this.#retries.onSend(message))
  }

  onServe(message: ObservedMessage, server: Participant): void {
    this.#deadlines.onServe(message, server)
    this.#idempotency.onServe(message)
  }

  onResponse(message: ObservedMessage, response: WireResponse): undefined {
    this.#report(this.#idempotency.onResponse(message, response))
  }

  onCallEnd(message: ObservedMessage, outcome: WireResponse | string): void {
    this.#retries.onCallEnd(message, outcome)
  }

  onTelemetry(event: TelemetryEvent): undefined {
    this.#report(this.#idempotency.onTelemetry(event))
  }

  /** Reports that a service's database failed over and may have lost commits. */
  onFailover(service: string): void {
    this.#idempotency.onFailover(service)
  }

  #report(violation: MonitorViolation | undefined): void {
    if (violation !== undefined) this.#onViolation(violation)
  }
}
