/**
 * Reports the handler failures of one run that no injected fault explains.
 *
 * Holdfast turns a handler's exception into a 500 response and a rollback. That keeps the data
 * consistent, so the scenario's invariants usually still hold and the bug would go unnoticed
 * without this check.
 *
 * Invariants:
 *   failure-is-reported-at-origin: A failure is reported in the service where it originates, not in the services that
 *     call it.
 *   failure-check-only-observes: The check draws no random numbers and sets no timers, so it does not change a run.
 */
import { inspect } from 'node:util'
import {
  isError,
  isHoldfastError,
  type System,
  currentContext,
  type TelemetryEvent,
  currentTransaction,
  type Network,
} from 'holdfast/internal'
import { currentExecutionContext, type ExecutionContext } from '../../kernel/current-process.ts'
import { kindOf } from '../../kernel/faults/coverage.ts'
import type { Faults } from '../../kernel/faults/fault.ts'
import { onNetworkAccess } from '../../node/sockets/network-access.ts'
import { firstLine, Incarnation } from '../../kernel/process.ts'
import { handlerOf, listHandlers } from '../operations.ts'
import type { EngineLimits } from '../../database/engine-limit.ts'
import { captureStack } from '../../kernel/stack.ts'
import { type AllowOptions, isAllowed } from './allow.ts'
import { causeChain, isDeliberate, isEnvironmental, isFetchFailure } from './cause.ts'
import { findSourceLine } from './source-line.ts'

/**
 * The number of requests with a failed outgoing call that are tracked. The oldest is evicted first.
 */
const FAILED_CALLS_MAX = 10_000

const MESSAGE_CHARS_MAX = 300

/** Detects unexplained handler failures in one run. */
export class HandlerFailures {
  readonly #system: System
  readonly #options: AllowOptions
  readonly #faults: Faults
  readonly #limits: EngineLimits | undefined
  readonly #violate: (check: string, detail: string, error?: unknown) => void
  /**
   * The number of failed outgoing calls, by `service traceId`. A set would not be enough, because
   * duplicates of a request share a trace ID.
   */
  readonly #failedCalls = new Map<string, number>()
  #hasReported = false

  constructor(run: {
    readonly system: System
    readonly options: AllowOptions
    readonly faults: Faults
    readonly limits?: EngineLimits
    readonly violate: (check: string, detail: string, error?: unknown) => void
  }) {
    const { system, options } = run
    this.#system = system
    this.#options = options
    this.#faults = run.faults
    this.#limits = run.limits
    this.#violate = run.violate
  }

  /** The system gains handlers whenever a program starts a worker. */
  #hasHandler(operation: string): boolean {
    return [this.#system, this.#options.previousVersion].some(
      (each) => each && listHandlers(each).includes(operation),
    )
  }

  /** Allows another failure to be reported. Otherwise only the first one is. */
  rearm(): void {
    this.#hasReported = false
  }

  /** Examines one telemetry event from a service. */
  observe(event: TelemetryEvent): void {
    if (event.type === 'error') this.#checkFailure(event)
    else if (event.type === 'event.delivery_failed') this.#checkDelivery(event)
    else if (
      event.type === 'call.completed' &&
      (event.outcome === 'failed' || event.outcome === 'unknown')
    ) {
      const key = `${event.service} ${event.traceId}`
      this.#failedCalls.set(key, (this.#failedCalls.get(key) ?? 0) + 1)
      const [oldest = ''] = this.#failedCalls.keys()
      if (this.#failedCalls.size > FAILED_CALLS_MAX) this.#failedCalls.delete(oldest)
    }
  }

  /** Wraps the network of a service's process to detect requests sent inside a transaction. */
  watch(context: ExecutionContext, network: Network): Network {
    onNetworkAccess(context, (urlOrHost) => this.#checkNetworkAccess(urlOrHost))
    return {
      ...network,
      send: (origin, request) => {
        this.#checkNetworkAccess(origin)
        return network.send(origin, request)
      },
    }
  }

  /** Reports a violation if the calling code is inside a handler's transaction. */
  #checkNetworkAccess(urlOrHost: string): void {
    const operation = currentTransaction() && currentContext()?.operation
    if (operation === undefined) return
    const detail = `network access to ${URL.parse(urlOrHost)?.host || urlOrHost} inside a transaction, which cannot roll it back; move it to the prepare phase or emit an event`
    const check = `${operation} does not use the network inside its transaction`
    this.#report(operation, check, this.#withLine(detail, [captureStack()], operation))
  }

  /**
   * Examines an unmodified program's response to the workload. The simulator cannot see what caused
   * a 5xx status, so it is a violation only before the first fault. A 503 is deliberate load
   * shedding and is never a violation.
   */
  checkResponse(operation: string, status: number, describe: () => string): void {
    if (status < 500 || status === 503 || this.hasFaultFired) return
    // The status may be the program's answer to an error that PGlite invented.
    if (this.#limits?.hasInventedError === true) return
    const detail = `status ${status} with no fault injected${describe()}`
    this.#report(operation, `${operation} does not fail`, detail)
  }

  /** Clock skew lasts for the whole run and makes no request fail, so it does not count. */
  get hasFaultFired(): boolean {
    return this.#faults.fired.some((name) => kindOf(name) !== 'clock-skew')
  }

  #checkFailure(event: Extract<TelemetryEvent, { readonly type: 'error' }>): void {
    const { service, traceId, operation } = event
    // Invalid input is the caller's mistake, even if the schema threw while rejecting it.
    if (!this.#hasHandler(handlerOf(operation)) || event.code === 'HF_INPUT_INVALID') return
    // A program's own pool and SDKs turn a fault into errors of any kind. The work is retried, and the liveness check
    // reports it if it never succeeds.
    const actor = currentExecutionContext()
    if (actor instanceof Incarnation && actor.process.isProgram && this.hasFaultFired) return
    const hadFailedCall = this.#takeFailedCall(`${service} ${traceId}`)
    const chain = causeChain(event.error)
    const external = this.#system.external.map(({ name }) => name)
    if (isEnvironmental(chain, { external, fired: this.#faults.fired.map(kindOf) })) return
    const thrown = removeWrappers(chain, operation)
    // A handler may react to a failed call by throwing its own error without a `cause`, as in `if
    // (outcome.kind === 'unknown') throw new Error('…')`. The failed call explains that error.
    const isReaction = hadFailedCall && isDeliberate(thrown.at(-1))
    if (this.hasFaultFired && (isReaction || isFetchFailure(chain))) return
    const detail = this.#withLine(describeErrors(thrown), chain, operation)
    this.#report(operation, `${operation} does not fail`, detail, thrown[0])
  }

  /**
   * Uses up one failed call, if there is one. Each explains only one handler failure, so that it
   * does not excuse later attempts of the same request.
   */
  #takeFailedCall(key: string): boolean {
    const count = this.#failedCalls.get(key) ?? 0
    if (count > 1) this.#failedCalls.set(key, count - 1)
    else this.#failedCalls.delete(key)
    return count > 0
  }

  /**
   * A subscriber that receives or emits an invalid event responds with 400 and reports no `error`
   * telemetry event.
   */
  #checkDelivery({
    edge,
    event,
    error,
  }: Extract<TelemetryEvent, { readonly type: 'event.delivery_failed' }>): void {
    if (!error.startsWith('HF_EVENT_INVALID')) return
    const { target } = this.#system.eventEdges.find(({ name }) => name === edge) ?? {}
    const operation = `${target}<${event}`
    if (!this.#hasHandler(operation)) return
    this.#report(operation, `${operation} does not fail`, this.#withLine(error, [], operation))
  }

  #withLine(detail: string, chain: readonly unknown[], operation: string): string {
    const line = findSourceLine(chain, this.#system, operation)
    return line === undefined ? detail : `${detail} (${line})`
  }

  #report(operation: string, check: string, detail: string, error?: unknown): void {
    if (this.#hasReported || isAllowed(this.#options.allow, operation, detail)) return
    this.#hasReported = true
    this.#violate(check, detail, error)
  }
}

/** Removes the outer errors that only say that the handler threw. */
function removeWrappers(chain: readonly unknown[], operation: string): readonly unknown[] {
  // An invalid response has the same code as a wrapper, but its detail names the operation.
  const first = chain.findIndex(
    (each) => !isHoldfastError(each, 'HF_HANDLER_FAILED') || each.detail.includes(`${operation} `),
  )
  return chain.slice(first < 0 ? -1 : first)
}

/** Describes the outermost error, and the innermost cause if it adds anything. */
function describeErrors(chain: readonly unknown[]): string {
  const [outer, inner] = [describeError(chain[0]), describeError(chain.at(-1))]
  const isRepeated = outer.includes(inner.slice(inner.indexOf(': ') + 2))
  return chain.length === 1 || isRepeated ? outer : `${outer}, caused by ${inner}`
}

function describeError(error: unknown): string {
  const text = isHoldfastError(error)
    ? `${error.code}: ${error.detail}`
    : isError(error)
      ? `${error.name}: ${error.message}`
      : `threw ${inspect(error, { breakLength: Infinity })}`
  return firstLine(text).slice(0, MESSAGE_CHARS_MAX)
}
