/**
 * A leader declares work that one instance of a service at a time does, in repeated rounds.
 *
 * A round has the phases of a handler, so `no-calls-inside-transactions` in `handler.ts` applies. The declaration lists
 * all that a round can affect, and what protects each effect from a leader that has been replaced.
 */
import { type Duration, durationMs } from '../../../core/base/time/duration.ts'
import type { Contract } from '../../../calls/model/contract.ts'
import { type Edge, type EdgeOperation, edgeOperations } from '../../../calls/model/edge.ts'
import {
  type BasePrepareContext,
  type Handler,
  type HandlerDefinition,
  toHandler,
  type TransactionContext,
} from '../../../core/model/handler.ts'
import { assertKnownOptions, invalidDeclaration } from '../../../core/model/options.ts'
import type { Reconciliation } from '../../reconciliation/declarations/reconciliation.ts'
import type { InputOf, OutputOf, Schema } from '../../../core/model/schema.ts'
import { findCallerLocation } from '../../../core/model/source-location.ts'
import type { LeaderLease } from '../../../core/model/leader-lease.ts'

/**
 * A call that carries the fencing token, for the receiver to check with `acceptToken`. The operation
 * cannot have an idempotency key, because a new leader would repeat it with a different input.
 */
export interface FencedCall {
  readonly operation: EdgeOperation
  /** The field of the input that holds the token. A call without the current token is not sent. */
  readonly tokenField: string
}

/** The options of a leader. */
export interface LeaderOptions {
  /** The pause between the end of one round and the start of the next. */
  readonly every: Duration
  /**
   * How long the lease lasts without renewal, from 1 second to 10 minutes. Another instance takes
   * over about this long after a crash. It also limits the transaction of a round.
   *
   * @defaultValue '10s'
   */
  readonly ttl?: Duration
  /**
   * The limit of a round's prepare phase, at most 24 hours. When it passes, the signal aborts and
   * the instance gives up the lease.
   *
   * @defaultValue '60s'
   */
  readonly timeout?: Duration
  /**
   * The schema of the cursor, a JSON value of at most 64 KB that a round returns and the next one
   * receives. It commits with the round's rows.
   *
   * @defaultValue no cursor
   */
  readonly cursor?: Schema
  /**
   * The operations that the prepare phase may call. Their edges must be in the service's `uses`.
   *
   * @defaultValue none
   */
  readonly uses?: readonly (EdgeOperation | FencedCall)[]
}

/** What both phases of a round receive. */
export interface LeaderRound<Cursor> {
  readonly lease: LeaderLease
  /** The last cursor that a round committed, or `undefined` if there is none yet. */
  readonly cursor: Cursor | undefined
}

/** The context of a round's prepare phase. `signal` aborts when the leadership ends. */
export interface LeaderPrepareContext<Cursor, Tx = unknown>
  extends LeaderRound<Cursor>, BasePrepareContext<Tx> {}

/** The context of a round's fenced transaction. */
export interface LeaderContext<C extends Contract, Cursor, Tx>
  extends LeaderRound<Cursor>, TransactionContext<C, Tx> {}

/**
 * Something that a leader does, and what happens if a replaced leader does it. A `fenced` effect is
 * rejected, a `keyed` one takes effect once per idempotency key, and an `unprotected` one takes
 * effect.
 */
export type LeaderEffect =
  | { readonly kind: 'database' | 'events'; readonly protection: 'fenced' }
  | {
      readonly kind: 'call'
      readonly target: string
      readonly operation: string
      readonly protection: 'fenced' | 'keyed' | 'unprotected' | 'read-only'
    }

/** A declared leader. */
export interface Leader<C extends Contract = Contract, Tx = unknown> {
  readonly name: string
  readonly ttlMs: number
  readonly everyMs: number
  readonly timeoutMs: number
  readonly cursor: Schema | undefined
  readonly calls: readonly {
    readonly operation: EdgeOperation
    readonly tokenField?: string
  }[]
  /** Every effect that a round can have. */
  readonly effects: readonly LeaderEffect[]
  readonly handler: Handler<never, never, unknown>
  /** The file and line of the declaration, if the stack trace provides them. */
  readonly location: string | undefined
  /** Set if the leader runs a reconciliation. */
  readonly reconciliation?: Reconciliation
  /** Links the handler's types to those of the enclosing service. It is never present at run time. */
  '~within'?(contract: C, tx: Tx): void
}

/** The type of the cursor that the options declare. */
export type CursorOf<Options> = Options extends { readonly cursor: infer S extends Schema }
  ? OutputOf<S>
  : undefined

const TTL_MS = { min: 1_000, max: 600_000 }
const TIMEOUT_MS_MAX = 86_400_000

/**
 * Declares work that only one instance of the service does at a time. The instance that holds the
 * lease runs one round after another. Each round's transaction is fenced: once another instance has
 * taken over, it cannot commit. The transaction returns the next cursor, or `undefined` to keep it.
 *
 * A round that fails is repeated with backoff, with the same cursor and the same generated
 * idempotency keys. After five failures in a row, the instance lets another one try.
 *
 * @experimental This API can change in any minor version.
 * @throws HF_DECLARATION_INVALID if the name or an option is invalid.
 * @example
 * leader('statements', { every: '1s', cursor: z.int(), uses: [providerEdge.statement] }, withPrepare(
 *   ({ call, cursor }) => call(providerEdge.statement, { after: cursor ?? 0 }),
 *   async ({ tx, prepared }) => {
 *     await book(tx, prepared.lines)
 *     return prepared.next
 *   },
 * ))
 */
export function leader<C extends Contract, Tx, Options extends LeaderOptions>(
  name: string,
  // The schema is not the type parameter, because a leader without a cursor would then give the
  // compiler nothing to infer, and the contexts in `withPrepare` would lose their types.
  options: Options & Record<Exclude<keyof Options, keyof LeaderOptions>, never>,
  definition: HandlerDefinition<
    LeaderPrepareContext<CursorOf<Options>, Tx>,
    LeaderContext<C, CursorOf<Options>, Tx>,
    Options extends { readonly cursor: infer S extends Schema } ? InputOf<S> | undefined : void
  >,
): Leader<C, Tx> {
  const where = `leader '${name}'`
  assertKnownOptions(where, options, ['every', 'ttl', 'timeout', 'cursor', 'uses'])
  const { every, ttl, timeout = '60s', cursor, uses = [] } = options
  if (every === undefined) throw invalidDeclaration(where, "`every` is required, such as '1s'")
  if (durationMs(timeout) > TIMEOUT_MS_MAX)
    throw invalidDeclaration(where, `timeout is ${String(timeout)}, but must be at most 24h`)
  const calls = uses.map((each) => resolveCall(where, each))
  if (new Set(calls.map(({ operation }) => operation)).size < calls.length)
    throw invalidDeclaration(where, '`uses` lists an operation twice')
  return {
    name,
    ttlMs: resolveLeaderTtlMs(name, ttl),
    everyMs: durationMs(every),
    timeoutMs: durationMs(timeout),
    cursor,
    calls,
    effects: [
      { kind: 'database', protection: 'fenced' },
      { kind: 'events', protection: 'fenced' },
      ...calls.map(describeCall),
    ],
    handler: toHandler(definition),
    location: findCallerLocation(),
  }
}

/** Returns a leader's TTL. @throws HF_DECLARATION_INVALID if its name or TTL is invalid. */
export function resolveLeaderTtlMs(name: string, ttl: Duration = '10s'): number {
  const where = `leader '${name}'`
  if (!/^[\w.-]{1,100}$/.test(name))
    throw invalidDeclaration(where, "a name has 1 to 100 letters, digits, '_', '.' or '-'")
  const ttlMs = durationMs(ttl)
  if (ttlMs >= TTL_MS.min && ttlMs <= TTL_MS.max) return ttlMs
  throw invalidDeclaration(where, `ttl is ${String(ttl)}, but must be from 1s to 10m`)
}

/** Returns the name under which a leader's rounds appear in telemetry. */
export function leaderOperation(serviceName: string, leaderName: string): string {
  return `${serviceName}.leader:${leaderName}`
}

/**
 * Checks the leaders of a service.
 *
 * @throws HF_DECLARATION_INVALID if two have the same name, or one calls over an undeclared edge.
 */
export function assertLeadersFit(
  where: string,
  leaders: readonly Leader[],
  edges: readonly Edge[],
): void {
  const declared = new Set(edges.flatMap(edgeOperations))
  for (const [index, { name, calls }] of leaders.entries()) {
    if (leaders.findIndex((each) => each.name === name) !== index)
      throw invalidDeclaration(where, `two leaders are named '${name}'`)
    const missing = calls.find(({ operation }) => !declared.has(operation))?.operation
    if (missing === undefined) continue
    throw invalidDeclaration(
      where,
      `leader '${name}' calls '${missing.target}.${missing.operation.name}' over an edge that is not in the service's \`uses\``,
    )
  }
}

function resolveCall(where: string, used: EdgeOperation | FencedCall): Leader['calls'][number] {
  if (isEdgeOperation(used)) return { operation: used }
  const { operation, tokenField }: Partial<FencedCall> = used ?? {}
  if (isEdgeOperation(operation) && typeof tokenField === 'string' && tokenField !== '') {
    assertKnownOptions(`${where}: uses`, used, ['operation', 'tokenField'])
    const { target, operation: called } = operation
    if (called.kind !== 'command' || !called.keyed) return { operation, tokenField }
    throw invalidDeclaration(
      where,
      `'${target}.${called.name}' cannot have both an idempotency key and a tokenField. A new leader repeats the call with another token, so the receiver would not recognize it. Remove the token from the input if the call must take effect once, or remove the key if only the latest leader's call counts`,
    )
  }
  throw invalidDeclaration(
    where,
    'each entry of `uses` must be an operation of an edge, such as `bank.statements`, or `{ operation, tokenField }`',
  )
}

function isEdgeOperation(value: unknown): value is EdgeOperation {
  return typeof Reflect.get(Object(value), 'target') === 'string'
}

function describeCall({ operation: reference, tokenField }: Leader['calls'][number]): LeaderEffect {
  const { target, operation } = reference
  const call = { kind: 'call', target, operation: operation.name } as const
  if (tokenField !== undefined) return { ...call, protection: 'fenced' }
  if (operation.kind === 'query') return { ...call, protection: 'read-only' }
  return { ...call, protection: operation.keyed ? 'keyed' : 'unprotected' }
}
