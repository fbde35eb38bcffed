/**
 * An edge declares that one service calls another, and holds the policy for those calls.
 *
 * The caller chooses the policy, and the contract's types determine which options are allowed. An
 * option that could repeat a side effect, or return a value that the contract does not allow, does
 * not compile. The type named in the compiler error is the rule that was broken.
 *
 * Invariants:
 *   every-edge-has-a-deadline: Every edge has a deadline.
 *   only-idempotent-operations-are-retried: Only queries and commands with an idempotency key are attempted more than
 *     once.
 *   accepted-options-are-enforced: Every accepted option is enforced. An option that this version cannot enforce is
 *     rejected.
 *   edges-have-only-listed-operations: An edge has only the operations that `only` lists, in its type and in its value.
 *     The list is required unless the contract has just one operation.
 */
import type { Duration } from '../../core/base/time/duration.ts'
import type { Command, Contract, HandlerInput, HandlerOutput, Query } from './contract.ts'
import type { OfKind } from '../../core/model/event.ts'
import type { Criticality } from '../../core/model/criticality.ts'
import { deepFreeze } from '../../core/model/freeze.ts'
import { assertKnownOptions } from '../../core/model/options.ts'
import {
  type BreakerOption,
  type CacheOption,
  type Concurrency,
  resolveEdgePolicy,
  type OperationDeclaration,
  resolveOperationPolicy,
  throwInvalidEdge,
  type ResolvedPolicy,
} from './policy.ts'
import { findCallerLocation } from '../../core/model/source-location.ts'
import { isStreamed } from './streamed-routes.ts'
import type { Preset, TimedPreset } from './preset.ts'

/**
 * Retrying this command could repeat its effect. Add an `idempotencyKey` to the command in its
 * contract.
 */
export interface RetryNeedsAKey {
  readonly '~rule': 'RetryNeedsAKey'
}
/** `hedge` sends a request twice on purpose, so it is allowed only for queries. */
export interface HedgeNeedsAQuery {
  readonly '~rule': 'HedgeNeedsAQuery'
}
/** `cache` responds without running the operation, so it is allowed only for queries. */
export interface CacheNeedsAQuery {
  readonly '~rule': 'CacheNeedsAQuery'
}

/** The total number of attempts, including the first. 1 disables retries. */
export type Attempts = 1 | 2 | 3 | 4 | 5

interface CommonOperationOptions<Op> {
  /**
   * A shorter deadline for this operation. One that exceeds the edge's deadline is rejected.
   *
   * @example
   * edge(payments, { only: 'all', deadline: '3s', ops: { authorize: { deadline: '800ms' } } })
   * // orders ==authorize==> payments deadline 800 ms, up to 3 attempts (2 if they time out);
   * //   outcome may be UNKNOWN; idempotency key: orderId
   */
  readonly deadline?: Duration
  /**
   * The output to return when the outcome is `failed` or `unknown`. It is marked as degraded.
   *
   * @example
   * edge(payments, { only: 'all', deadline: '3s', ops: { balance: { fallback: { cents: 0 } } } })
   * // orders ==balance==> payments deadline 3 s, up to 3 attempts (2 if they time out); read-only;
   * //   fallback on failure
   */
  readonly fallback?: HandlerOutput<Op>
  /**
   * The circuit breaker, which fails calls immediately while too many recent calls have failed.
   * `false` disables it.
   *
   * @defaultValue true: it opens when half of at least 20 calls in the last 10 seconds have failed
   * @example
   * edge(payments, { only: 'all', deadline: '3s', ops: { authorize: { breaker: { failureRate: 0.3, cooldown: '5s' } } } })
   * // orders ==authorize==> payments deadline 3 s, up to 3 attempts (2 if they time out);
   * //   outcome may be UNKNOWN; idempotency key: orderId;
   * //   breaker opens for 5 s at 30 % failures in at least 20 calls
   */
  readonly breaker?: boolean | BreakerOption<HandlerInput<Op>>
}

/**
 * The options for one operation of an edge. Which ones are allowed depends on the kind of
 * operation.
 */
export type OperationPolicy<Op> = CommonOperationOptions<Op> &
  (Op extends { readonly kind: 'query' }
    ? {
        /** `maxAttempts` includes the first attempt, and is from 1 to 5. @defaultValue 3 attempts */
        readonly retry?: { readonly maxAttempts?: Attempts }
        /**
         * Sends the request to a second endpoint if there is no response after this delay. `true`
         * uses the 95th percentile of recent latency. At most 5% of calls are hedged, and none
         * while there is only one endpoint.
         *
         * @example
         * edge(payments, { only: 'all', deadline: '3s', ops: { balance: { hedge: '80ms' } } })
         * // orders ==balance==> payments deadline 3 s, up to 3 attempts (2 if they time out);
         * //   read-only; hedged after 80 ms
         */
        readonly hedge?: true | Duration
        /**
         * Caches responses. Concurrent calls with the same input share one request.
         *
         * @defaultValue off
         * @example
         * edge(payments, { only: 'all', deadline: '3s', ops: { balance: { cache: { maxAge: '1s' } } } })
         * // orders ==balance==> payments deadline 3 s, up to 3 attempts (2 if they time out);
         * //   read-only; cached for 1 s
         */
        readonly cache?: CacheOption
      }
    : Op extends { readonly kind: 'command'; readonly keyed: infer Keyed }
      ? {
          /**
           * `maxAttempts` includes the first attempt, and is from 1 to 5. All attempts use the
           * same idempotency key.
           *
           * @defaultValue 3 if the command has an idempotency key, otherwise 1
           * @example
           * edge(payments, { only: 'all', deadline: '3s', ops: { authorize: { retry: { maxAttempts: 2 } } } })
           * // orders ==authorize==> payments deadline 3 s, up to 2 attempts;
           * //   outcome may be UNKNOWN; idempotency key: orderId
           */
          readonly retry?: { readonly maxAttempts?: Keyed extends true ? Attempts : RetryNeedsAKey }
          readonly hedge?: HedgeNeedsAQuery
          readonly cache?: CacheNeedsAQuery
        }
      : never)

/** The operations of a contract that can be called: its commands and queries. */
export type Callable<C extends Contract> = OfKind<C, 'command' | 'query'>

/** True if `T` is a union of several types. */
type IsUnion<T, All = T> = T extends unknown ? ([All] extends [T] ? false : true) : never

/**
 * The options of an edge. They must include a `deadline`, or a `preset` that sets one (every-edge-has-a-deadline), and
 * `only` if the contract has several operations (edges-have-only-listed-operations).
 */
export type EdgeOptions<
  C extends Contract,
  Only extends keyof Callable<C> = keyof Callable<C>,
> = BaseEdgeOptions<C, Only> & {
  readonly [K in true extends IsUnion<keyof Callable<C>> ? 'only' : never]: unknown
} &
  // `deadline` comes last because the compiler reports the last member of a union as the missing
  // one.
  ({ readonly preset: TimedPreset } | { readonly deadline: Duration })

/** All the options of an edge, without the rule that requires a deadline. */
export interface BaseEdgeOptions<
  C extends Contract,
  Only extends keyof Callable<C> = keyof Callable<C>,
> {
  /**
   * The operations that the caller may call. The provider denies its calls to any other operation,
   * and the map draws only these. `'all'` includes operations that are added to the contract later.
   * It is required if the contract has more than one command or query.
   *
   * @example
   * edge(payments, { deadline: '3s', only: ['balance'] })
   * // orders ==balance==> payments deadline 3 s, up to 3 attempts (2 if they time out); read-only
   */
  readonly only?: readonly Only[] | 'all'
  /**
   * The maximum duration of a call, including all attempts. If the request that makes the call has
   * less time remaining, the shorter time applies. For a call to one of your own services, it can be
   * at most 60 seconds.
   *
   * @example
   * edge(payments, { only: ['authorize'], deadline: '3s' })
   * // orders ==authorize==> payments deadline 3 s, up to 3 attempts (2 if they time out);
   * //   outcome may be UNKNOWN; idempotency key: orderId
   */
  readonly deadline?: Duration
  /**
   * How long the first attempt of a call that can be retried waits for a response. The rest of the
   * deadline is left for a retry, which can recover a lost response. It must be shorter than the
   * deadline.
   *
   * @defaultValue the whole deadline for an external service or a wrapped function, otherwise 60%
   * @example
   * edge(payments, { only: ['authorize'], deadline: '3s', firstAttemptTimeout: '1s' })
   * // orders ==authorize==> payments deadline 3 s, up to 3 attempts (2 if they time out);
   * //   outcome may be UNKNOWN; idempotency key: orderId; first attempt 1 s
   */
  readonly firstAttemptTimeout?: Duration
  /**
   * A named set of defaults. Options that you set explicitly override it.
   *
   * - `'interactive'`: a deadline of 1 second and criticality `'critical'`.
   * - `'background'`: a deadline of 8 seconds, criticality `'sheddable'`, and 5 attempts for
   *   operations that are safe to retry.
   * - `'no-retry'`: one attempt. You must still set `deadline`.
   *
   * @defaultValue none
   * @example
   * edge(payments, { only: ['authorize'], preset: 'background' })
   * // orders ==authorize==> payments deadline 8 s, up to 5 attempts (2 if they time out);
   * //   outcome may be UNKNOWN; idempotency key: orderId; criticality: sheddable
   */
  readonly preset?: Preset
  /**
   * The maximum number of calls in flight on this edge, per process. Further calls wait in a queue.
   *
   * @defaultValue 64 in flight and 192 queued. If you set this option, the queue defaults to 16.
   * @example
   * edge(payments, { only: ['authorize'], deadline: '3s', concurrency: 8 })
   * // orders ==authorize==> payments deadline 3 s, up to 3 attempts (2 if they time out);
   * //   outcome may be UNKNOWN; idempotency key: orderId; concurrency 8, queue 16
   */
  readonly concurrency?: number | Concurrency
  /**
   * The highest criticality that calls on this edge can have. An overloaded service rejects the
   * least critical calls first.
   *
   * @defaultValue the criticality of the request that makes the call, or 'critical'
   * @example
   * edge(payments, { only: ['authorize'], deadline: '3s', criticality: 'sheddable' })
   * // orders ==authorize==> payments deadline 3 s, up to 3 attempts (2 if they time out);
   * //   outcome may be UNKNOWN; idempotency key: orderId; criticality: sheddable
   */
  readonly criticality?: Criticality
  /** Options for individual operations, by operation name. @defaultValue none */
  readonly ops?: NoInfer<{ readonly [K in Only]?: OperationPolicy<Callable<C>[K]> }>
}

/** One operation of an edge, with its resolved policy. Pass it to `call`. */
export interface EdgeOperation<Op = Command | Query> {
  readonly target: string
  readonly operation: Op & { readonly name: string; readonly acceptsPrincipal?: true }
  readonly policy: ResolvedPolicy
}

/**
 * A declared edge. Each operation that it may call is a property, and the metadata is stored under
 * a key that cannot conflict with them.
 */
export type Edge<
  C extends Contract = Contract,
  Only extends keyof Callable<C> = keyof Callable<C>,
> = {
  readonly [K in Only]: EdgeOperation<Callable<C>[K]>
} & {
  readonly '~edge': {
    readonly target: string
    readonly contract: Contract
    readonly location: string | undefined
  }
}

/** Returns the operations of an edge, each with its policy. */
export function edgeOperations(declaredEdge: Edge): readonly EdgeOperation[] {
  return Object.values<unknown>(declaredEdge).filter(isOperation)
}

function isOperation(value: unknown): value is EdgeOperation {
  return typeof value === 'object' && value !== null && 'policy' in value
}

/**
 * The valid options. Any other option is rejected, so that none is silently ignored (accepted-options-are-enforced).
 */
const EDGE_OPTIONS: readonly string[] = [
  'only',
  'deadline',
  'firstAttemptTimeout',
  'preset',
  'concurrency',
  'criticality',
  'ops',
]
const OPERATION_OPTIONS: readonly string[] = ['deadline', 'retry', 'fallback', 'breaker']
const QUERY_OPTIONS: readonly string[] = [...OPERATION_OPTIONS, 'hedge', 'cache']

/**
 * Declares an edge to the service that provides `contract`. List the edge in the calling service's
 * `uses`, and pass its operations to `call`.
 *
 * @throws HF_DECLARATION_INVALID if a duration is malformed, a number is out of range, an operation
 *   is not in the contract or not in `only`, or an option is unknown or not allowed for its
 *   operation.
 * @example
 * const pay = edge(payments, { deadline: '3s', only: ['authorize', 'release'] })
 */
export function edge<C extends Contract, Only extends keyof Callable<C> = keyof Callable<C>>(
  contract: C,
  options: EdgeOptions<C, Only>,
): Edge<C, NoInfer<Only>> {
  const { name, operations } = contract['~contract']
  // The options that the compiler allows for each operation are a subset of OperationDeclaration.
  const declared = (options.ops ?? {}) as Readonly<Record<string, OperationDeclaration>>
  assertKnownOptions(`edge to '${name}'`, options, EDGE_OPTIONS)
  const shared = resolveEdgePolicy(name, options)
  const selected = selectOperations(contract, options.only)
  for (const each of Object.keys(declared)) {
    if (!(each in operations)) throwInvalidEdge(name, `the contract has no operation '${each}'`)
    if (!selected.includes(each))
      throwInvalidEdge(name, `\`ops\` has options for '${each}', which is not in \`only\``)
  }
  const callable = selected.flatMap((key) => {
    const operation = operations[key]
    if (operation === undefined || operation.kind === 'event') return []
    if (isStreamed(operation) && options.only !== 'all')
      throwInvalidEdge(
        name,
        `'${key}' streams files or events, so only its public route can be used. Leave it out of \`only\``,
      )
    const operationOptions = declared[key] ?? {}
    assertKnownOptions(
      `edge to '${name}.${key}'`,
      operationOptions,
      operation.kind === 'query' ? QUERY_OPTIONS : OPERATION_OPTIONS,
    )
    return [
      [
        key,
        {
          target: name,
          operation,
          policy: resolveOperationPolicy(operation, shared, operationOptions),
        },
      ],
    ]
  })
  // Object.fromEntries loses the type of each key, but the mapping above preserves each operation.
  const declaredEdge = deepFreeze({
    ...Object.fromEntries(callable),
    '~edge': { target: name, contract, location: findCallerLocation() },
  }) as Edge<C, Only>
  assertFirstAttemptTimeoutApplies(name, shared.edge.firstAttemptMs, edgeOperations(declaredEdge))
  return declaredEdge
}

/** Rejects a timeout that no call would ever reach (accepted-options-are-enforced). */
function assertFirstAttemptTimeoutApplies(
  target: string,
  timeoutMs: number | undefined,
  operations: readonly EdgeOperation[],
): void {
  if (timeoutMs === undefined) return
  const applies = operations.some(
    ({ policy }) => policy.attemptsMax > 1 && timeoutMs >= 1 && timeoutMs < policy.deadlineMs,
  )
  if (applies) return
  throwInvalidEdge(
    target,
    'firstAttemptTimeout must be at least 1 ms, and shorter than the deadline of an operation that can be retried',
  )
}

/**
 * Returns the names of the operations that `only` selects, in the order of the contract
 * (edges-have-only-listed-operations).
 */
function selectOperations(contract: Contract, only: unknown): readonly string[] {
  const { name, operations } = contract['~contract']
  const callable = Object.keys(operations).filter((each) => operations[each]?.kind !== 'event')
  if (only === 'all' || (only === undefined && callable.length <= 1)) return callable
  const choices = `List some of ${callable.map((each) => `'${each}'`).join(', ')}, or use 'all'`
  if (!Array.isArray(only) || only.length === 0)
    throwInvalidEdge(name, `\`only\` must name the operations that the caller uses. ${choices}`)
  for (const each of only) {
    if (!callable.includes(each))
      throwInvalidEdge(name, `\`only\` has '${each}', which is not a command or query. ${choices}`)
  }
  return callable.filter((each) => only.includes(each))
}
