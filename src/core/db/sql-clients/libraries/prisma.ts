/**
 * Prisma. It hides its connections, so Holdfast observes the requests and the transactions of its engine.
 *
 * Invariants:
 *   prisma-transaction-awaits-its-requests: A transaction that Holdfast has opened ends only after its requests have
 *     finished. A nested write is one request with many statements, and Prisma would send the rest of them after the
 *     ROLLBACK, where they autocommit.
 *   prisma-timeout-interrupts-no-request: Prisma's own timeout never ends a request that is still running, for the same
 *     reason. The Rust engine waits for it, but keeps even a finished transaction in memory until its timeout. Other
 *     engines get no timeout.
 *   nested-statements-alternate-with-rollbacks: Holdfast's statements in a nested transaction take turns with the
 *     rollbacks. Prisma does not refuse those of a nested transaction that has ended, which would then commit with the
 *     outer one.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { afterMicrotasks } from '../../../base/world/node.ts'
import { processState } from '../../../base/world/process-state.ts'
import { outsideTransaction } from '../../transaction-context.ts'
import { notOpenError } from '../commit-guard.ts'
import { hasEnding } from '../control-statements.ts'
import {
  assertMayConnect,
  type Callback,
  type ClientLimits,
  kindIf,
  type Library,
  type Send,
} from '../library.ts'
import {
  expectMembers,
  hasMethods,
  invoke,
  member,
  method,
  missingMemberError,
  replaceMethod,
} from '../members.ts'
import { adapterSchemaOf } from '../prisma-schema.ts'
import type { StatementGate } from '../statement-gate.ts'

const NAME = 'Prisma'

/** Prisma's code for a transaction that is closed or has expired. */
const NOT_OPEN = 'P2028'

/** About 12 days. Holdfast ends the transaction at its own deadline (prisma-timeout-interrupts-no-request). */
const NO_TIMEOUT_MS = 2 ** 30

/** The values of `_engine.name` for the Rust engine of Prisma 5 and 6. */
const RUST_ENGINES: readonly unknown[] = ['LibraryEngine', 'BinaryEngine']

/** One call of a model's method, or one raw query. */
interface Request {
  readonly transaction?: { readonly kind: 'itx' | 'batch'; readonly id: unknown }
  /** The SQL of a raw query is in `query.arguments.query`, beside its `parameters`. */
  readonly protocolQuery: unknown
}

/** The options of 'start', in which `newTxId` marks a nested transaction, or else the result of 'start'. */
interface TransactionInfo {
  readonly id?: unknown
  readonly newTxId?: unknown
  readonly maxWait?: number
  readonly timeout?: number
}

type Action = 'start' | 'commit' | 'rollback'

/** A transaction shares these with its client. Other methods no longer run in the async context of their caller. */
const SHARED = {
  _requestHandler: { request: method<(request: Request) => Promise<unknown>>() },
  _engine: {
    transaction:
      method<(action: Action, headers: unknown, info: TransactionInfo) => Promise<unknown>>(),
  },
}

const CLIENT = {
  $transaction: method<(work: Callback, options: TransactionInfo) => Promise<unknown>>(),
}

const TRANSACTION = {
  ...SHARED,
  $executeRawUnsafe: method<(text: string, ...params: readonly unknown[]) => Promise<unknown>>(),
  $queryRawUnsafe: method<(text: string, ...params: readonly unknown[]) => Promise<unknown>>(),
}

/** A transaction has `SCOPE` under the first key if its version supports nesting, and otherwise its ID under the second. */
const SCOPE_KEY = Symbol.for('prisma.client.transaction.scope_context')
const ID_KEY = Symbol.for('prisma.client.transaction.id')

/** `stack` is an array with the `scopeId` of the outermost transaction and of each open nested one. */
const SCOPE = { txId: '', scopeId: '', scopeState: { stack: new Array<string>() } }

/** A transaction that Holdfast has opened. */
interface Gated {
  readonly gate: StatementGate
  readonly requests: Set<Promise<unknown>>
  nestedCount: number
}

/** What is known about one engine. The keys of its maps are the IDs of transactions. */
interface Observed {
  readonly isRustEngine: boolean
  isGuarded: boolean
  readonly gated: Map<unknown, Gated>
  /** The last turn of each transaction that has one in progress (nested-statements-alternate-with-rollbacks). */
  readonly turns: Map<unknown, Promise<void>>
}

const { observed, opening } = processState('prisma', () => ({
  observed: new WeakMap<object, Observed>(),
  /**
   * The limits for the transaction that a function of the application is opening
   * (prisma-timeout-interrupts-no-request).
   */
  opening: new AsyncLocalStorage<{ readonly limits: ClientLimits; isApplied: boolean }>(),
}))

/** Thrown by `gate` if a function has begun its transaction before the engine was observed, as its first call does. */
export class PrismaLimitsError extends Error {}

/**
 * Calls a function that opens a transaction. If that is one of Prisma, its limits are raised
 * (prisma-timeout-interrupts-no-request).
 */
export function openWithPrismaLimits<T>(limits: ClientLimits, open: () => T): T {
  return opening.run({ limits, isApplied: false }, open)
}

/** A transaction is an interactive one, in which Holdfast's statements are raw queries. */
export const prisma: Library = {
  name: NAME,
  kindOf: (value) => kindIf(hasMethods(value, '$queryRawUnsafe'), !hasMethods(value, '$connect')),
  sender(value) {
    const tx = expectMembers(NAME, value, TRANSACTION)
    const send: Send = async ({ text, returns }, params) => {
      try {
        return returns === 'nothing'
          ? { rows: [], count: await tx.$executeRawUnsafe(text, ...params) }
          : { rows: await tx.$queryRawUnsafe(text, ...params), count: 0 }
      } catch (error) {
        throw member(error, 'code') === NOT_OPEN ? notOpenError(NAME, error) : error
      }
    }
    const scope = scopeOf(tx)
    if (scope === undefined) return send
    const { turns } = observe(tx)
    const { stack } = scope.scopeState
    if (stack[0] === scope.scopeId) return send
    return (statement, params) =>
      takeTurn(turns, scope.txId, () => {
        if (!stack.includes(scope.scopeId)) throw notOpenError(NAME)
        return send(statement, params)
      })
  },
  sharedBy: (tx) => expectMembers(NAME, tx, SHARED)._engine,
  schemaOf: adapterSchemaOf,
  guard: (value) => void (observe(value).isGuarded = true),
  guardsFromTransaction: true,
  transact: (client, work, limits) =>
    openWithPrismaLimits(limits, () => expectMembers(NAME, client, CLIENT).$transaction(work, {})),
  gate(tx, gate) {
    if (opening.getStore()?.isApplied !== true) throw new PrismaLimitsError()
    const id: unknown = scopeOf(tx)?.txId ?? Reflect.get(Object(tx), ID_KEY)
    if (id === undefined) throw missingMemberError(NAME, String(ID_KEY.description))
    const gated: Gated = { gate, requests: new Set(), nestedCount: 0 }
    observe(tx).gated.set(id, gated)
    return { tx: withNestedBatches(Object(tx)), hasOpenNested: () => gated.nestedCount > 0 }
  },
}

function scopeOf(tx: unknown): typeof SCOPE | undefined {
  if (!hasMethods(tx, '$transaction')) return undefined
  return expectMembers(NAME, Reflect.get(Object(tx), SCOPE_KEY), SCOPE)
}

function observe(value: unknown): Observed {
  const { _engine: engine, _requestHandler: handler } = expectMembers(NAME, value, SHARED)
  const found = observed.get(engine)
  if (found) return found
  const isRustEngine = RUST_ENGINES.includes(member(engine, 'name'))
  const state: Observed = { isRustEngine, isGuarded: false, gated: new Map(), turns: new Map() }
  observed.set(engine, state)
  // Prisma sends the requests of all callers in the async context of the first, whose transaction is not theirs.
  replaceMethod(handler, 'request', (send, request) =>
    sendRequest(state, request, () =>
      state.isGuarded ? outsideTransaction(() => send(request)) : send(request),
    ),
  )
  replaceMethod(engine, 'transaction', (transaction, action, headers, info) => {
    const send = (given = info): Promise<unknown> => transaction(action, headers, given)
    return action === 'start' ? begin(state, info, send) : end(state, action, info, send)
  })
  return state
}

function sendRequest(
  state: Observed,
  request: Request,
  send: (request: Request) => Promise<unknown>,
): Promise<unknown> {
  const { transaction, protocolQuery } = request
  if (transaction?.kind !== 'itx' && state.isGuarded) assertMayConnect(NAME)
  const gated = state.gated.get(transaction?.id)
  if (gated === undefined) return send(request)
  const raw: { query?: unknown; parameters?: unknown } = Object(
    member(protocolQuery, 'query', 'arguments'),
  )
  const sql = raw.query
  const text = typeof sql === 'string' ? sql : ''
  if (hasEnding(text)) gated.gate.refuseEnding()
  gated.gate.pass(text, raw.parameters)
  const result = send(request).finally(() => gated.requests.delete(result))
  gated.requests.add(result)
  return result
}

async function begin(
  state: Observed,
  options: TransactionInfo,
  send: (options?: TransactionInfo) => Promise<unknown>,
): Promise<unknown> {
  if (options.newTxId !== undefined) return beginNested(state.gated.get(options.newTxId), send)
  if (state.isGuarded) assertMayConnect(NAME)
  const current = opening.getStore()
  if (current === undefined) return send()
  current.isApplied = true
  const { connectTimeoutMs, timeoutMs } = current.limits
  return send({
    ...options,
    maxWait: Math.ceil(Math.max(options.maxWait ?? 0, connectTimeoutMs)),
    timeout: state.isRustEngine ? Math.ceil(timeoutMs) : NO_TIMEOUT_MS,
  })
}

async function beginNested(
  gated: Gated | undefined,
  send: () => Promise<unknown>,
): Promise<unknown> {
  if (gated === undefined) return send()
  gated.gate.pass('savepoint hf_nested')
  gated.nestedCount += 1
  return send().catch((error: unknown) => {
    gated.nestedCount -= 1
    throw error
  })
}

/** Prisma ends whichever transaction is the innermost. */
async function end(
  state: Observed,
  action: 'commit' | 'rollback',
  { id }: TransactionInfo,
  send: () => Promise<unknown>,
): Promise<unknown> {
  const sendInTurn = action === 'rollback' ? () => takeTurn(state.turns, id, send) : send
  const gated = state.gated.get(id)
  if (gated === undefined) return sendInTurn()
  const { gate } = gated
  if (gated.nestedCount > 0) {
    gated.nestedCount -= 1
    if (action === 'rollback' && !gate.hasEnded) gate.pass('rollback to hf_nested')
    if (!gate.hasEnded) gate.pass('release hf_nested')
    return sendInTurn()
  }
  gate.end()
  await Promise.allSettled(gated.requests)
  return sendInTurn().finally(() => state.gated.delete(id))
}

function takeTurn<T>(turns: Observed['turns'], id: unknown, work: () => Promise<T>): Promise<T> {
  const result = (turns.get(id) ?? Promise.resolve()).then(work)
  const turn: Promise<void> = Promise.allSettled([result])
    // Prisma removes a scope from the stack only after its rollback has returned.
    .then(() => new Promise<void>((resolve) => afterMicrotasks(resolve)))
    .then(() => void (turns.get(id) === turn && turns.delete(id)))
  turns.set(id, turn)
  return result
}

/**
 * Makes `tx.$transaction([…])` run its queries in order, in a nested transaction. Prisma would run them in a separate
 * transaction, although they were built from `tx`. Versions without nested transactions have no such method.
 */
function withNestedBatches(tx: object): object {
  const transact = (work: unknown, ...options: unknown[]): unknown => {
    const callback = (nested: object): unknown =>
      Array.isArray(work)
        ? runInOrder(work)
        : Reflect.apply(Object(work), undefined, [withNestedBatches(nested)])
    return invoke(tx, '$transaction', callback, ...options)
  }
  return new Proxy(tx, {
    get(target, key) {
      const value: unknown = Reflect.get(target, key)
      return key === '$transaction' && typeof value === 'function' ? transact : value
    },
  })
}

/** Prisma starts a query when it is awaited. */
async function runInOrder(queries: readonly unknown[]): Promise<unknown[]> {
  const results: unknown[] = []
  for (const query of queries) results.push(await query)
  return results
}
