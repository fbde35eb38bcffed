/**
 * Checks that a command executes once per idempotency key, and that each consumer processes an
 * event once.
 *
 * A repeated command returns the stored response with the `idempotency-replayed` header. Two
 * successful responses for one key without that header mean that the command executed twice.
 * Responses are observed when they are sent, so lost responses count too.
 *
 * Invariants:
 *   external-keys-are-unchecked: Only Holdfast services are checked. External services may treat keys differently.
 *   monitor-follows-key-scope: A key chosen by the caller is scoped to that caller. A derived key is scoped to the
 *     operation. Both are also scoped to the end user, as the command's `idempotencyScope` says. A key that Holdfast
 *     generated is scoped only to its caller.
 *   refusal-is-not-an-effect: A refusal does not count as an effect.
 *   failover-resets-counted-effects: After a failover, only work that started later counts. Earlier work may have been
 *     lost, even if a paused process responds to it afterward.
 *   compensated-key-never-succeeds: Once a compensation has finished, no later request for its command succeeds with
 *     that key.
 *   retries-end-within-retention: The workload may use a key again once its retention has passed. A service that does
 *     so has retried for longer than the callee can deduplicate, which is a violation.
 */
import {
  decodePrincipal,
  header,
  type Operation,
  readCredential,
  type System,
  type TelemetryEvent,
  type WireResponse,
} from 'holdfast/internal'
import { CLIENT } from '../../kernel/process.ts'
import { findOperationByRoute } from '../operations.ts'
import {
  type MonitorViolation,
  describeRequest,
  edgeOf,
  type Monitor,
  setBounded,
  type ObservedMessage,
  callHeaders,
} from '../../kernel/monitor.ts'

const CHECK_NAME = 'each idempotency key has at most one effect'
const COMPENSATION_CHECK_NAME = 'a compensated call does not succeed'

interface Execution {
  readonly edge: string
  readonly atMs: number
}

/** Monitors executions by idempotency key and event ID. */
export class IdempotencyMonitor implements Monitor {
  readonly #system: System
  readonly #nowMs: () => number
  /** For each service, maps each execution to where and when it first occurred. */
  readonly #executions = new Map<string, Map<string, Execution>>()
  /** For each service, the time at which each execution was compensated. */
  readonly #compensatedAtMs = new Map<string, Map<string, number>>()

  /** The time at which each request was first served. */
  readonly #startedAtMs = new WeakMap<ObservedMessage, number>()
  /** The time of the most recent failover of each service's database. */
  readonly #failoverAtMs = new Map<string, number>()

  constructor(system: System, nowMs: () => number) {
    this.#system = system
    this.#nowMs = nowMs
  }

  onServe(message: ObservedMessage): void {
    if (!this.#startedAtMs.has(message)) this.#startedAtMs.set(message, this.#nowMs())
  }

  onResponse(
    message: ObservedMessage,
    { status, headers }: WireResponse,
  ): MonitorViolation | undefined {
    const key = callHeaders(message.request)[header.key]
    if (key === undefined || status >= 300) return undefined
    const operation = this.#findIdempotentCommand(message)
    if (operation === undefined) return undefined
    const { name } = operation
    if (this.#isLost(message.target.service, this.#startedAtMs.get(message))) return undefined
    const owner =
      operation.idempotencyKey === 'from-caller' ? callHeaders(message.request)[header.caller] : '*'
    const user = this.#identifyUser(message, operation)
    const violation = this.#checkNotCompensated(message, `${name} ${owner} ${user} ${key}`)
    if (violation !== undefined || headers[header.replayed] === 'true') return violation
    if (operation.compensates !== undefined)
      this.#recordCompensation(
        message.target.service,
        `${operation.compensates} ${owner} ${user} ${key}`,
      )
    return this.#recordExecution(message.target.service, `${name} ${owner} ${user} ${key}`, {
      edge: edgeOf(message),
      description: `${message.target.service}.${name} was executed twice for the key ${key}`,
      retentionMs: operation.retentionMs,
    })
  }

  onTelemetry(telemetry: TelemetryEvent): MonitorViolation | undefined {
    if (telemetry.type !== 'event.consumed' || telemetry.duplicate) return undefined
    const { service, edge, event, id, durationMs } = telemetry
    if (this.#isLost(service, this.#nowMs() - durationMs)) return undefined
    const description = `${service} consumed the event ${event} ${id} twice`
    return this.#recordExecution(service, `${edge} ${id}`, { edge, description })
  }

  /**
   * Forgets a service's executions after a failover, because lost work may legitimately be
   * repeated.
   */
  onFailover(service: string): void {
    this.#executions.delete(service)
    this.#compensatedAtMs.delete(service)
    this.#failoverAtMs.set(service, this.#nowMs())
  }

  /** Distinguishes users by their principal or credentials. The result must never be reported. */
  #identifyUser(
    { target, request: { headers } }: ObservedMessage,
    { acceptsPrincipal, idempotencyScope }: Operation & { readonly kind: 'command' },
  ): string {
    if (['true', 'transient'].includes(headers[header.keyGenerated] ?? '')) return 'generated'
    if (acceptsPrincipal !== true || idempotencyScope === 'service') return ''
    const principal = decodePrincipal(headers[header.principal] ?? '') ?? {}
    const tenant: unknown = Reflect.get(principal, 'tenant')
    const isPerTenant = idempotencyScope === 'tenant' && tenant !== undefined
    const service = this.#system.services.find(({ name }) => name === target.service)
    const credentials = service?.authenticators.map(({ securityScheme }) =>
      readCredential(securityScheme, headers),
    )
    return JSON.stringify([tenant, isPerTenant || Reflect.get(principal, 'id'), credentials])
  }

  #recordCompensation(service: string, executionKey: string): void {
    const times = this.#compensatedAtMs.getOrInsertComputed(
      service,
      () => new Map<string, number>(),
    )
    setBounded(times, executionKey, this.#nowMs())
  }

  /** A request that began earlier may have committed before the compensation, and is allowed. */
  #checkNotCompensated(
    message: ObservedMessage,
    executionKey: string,
  ): MonitorViolation | undefined {
    const compensatedAtMs = this.#compensatedAtMs.get(message.target.service)?.get(executionKey)
    if ((this.#startedAtMs.get(message) ?? -Infinity) <= (compensatedAtMs ?? Infinity))
      return undefined
    const detail = `${describeRequest(message)} succeeded for the key ${callHeaders(message.request)[header.key]} after its compensation`
    return { edge: edgeOf(message), check: COMPENSATION_CHECK_NAME, detail }
  }

  #isLost(service: string, startedAtMs = Infinity): boolean {
    return startedAtMs <= (this.#failoverAtMs.get(service) ?? -Infinity)
  }

  #recordExecution(
    service: string,
    executionKey: string,
    {
      edge,
      description,
      retentionMs = Infinity,
    }: { readonly edge: string; readonly description: string; readonly retentionMs?: number },
  ): MonitorViolation | undefined {
    const executions = this.#executions.getOrInsertComputed(
      service,
      () => new Map<string, Execution>(),
    )
    const first = executions.get(executionKey)
    const atMs = this.#nowMs()
    const isExpired = first !== undefined && atMs - first.atMs >= retentionMs
    if (first === undefined || (isExpired && edge.startsWith(`${CLIENT}>`))) {
      setBounded(executions, executionKey, { edge, atMs })
      return undefined
    }
    const edges =
      first.edge === edge ? `both over ${edge}` : `first over ${first.edge}, now over ${edge}`
    const reason = isExpired ? ', because it was sent again after its retention had passed' : ''
    return { edge, check: CHECK_NAME, detail: `${description}, ${edges}${reason}` }
  }

  #findIdempotentCommand({
    target,
    request,
  }: ObservedMessage): (Operation & { readonly kind: 'command' }) | undefined {
    const isHoldfastService = this.#system.services.some(({ name }) => name === target.service)
    const operation = isHoldfastService
      ? findOperationByRoute(this.#system, target.service, request)
      : undefined
    return operation?.kind === 'command' && operation.idempotencyKey !== undefined
      ? operation
      : undefined
  }
}
