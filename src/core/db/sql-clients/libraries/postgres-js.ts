/**
 * postgres.js, in versions 3 and 4.
 *
 * That driver does not expose its connections, and version 3 lets a finished transaction send on its former one. Its
 * class of queries is therefore patched to observe them. `handler` identifies the scope of `begin` or `savepoint`
 * that has issued a query, and `state`, which identifies the connection, is assigned just before the query is sent.
 *
 * Holdfast's queries are checked when the driver reads their text. Newer versions do that before the assignment, so the
 * connection must be known from an earlier query of the scope. If there is none, a probe is sent first.
 *
 * Invariant:
 *   patch-refuses-only-holdfast-work: The patch refuses only Holdfast's statements, and those of a transaction that
 *     Holdfast has opened. The latter include the driver's own `rollback to`, which would undo the writes of the
 *     connection's next caller. It also refuses those of a checked client inside such a transaction.
 */
import { assert } from '../../../base/errors/assert.ts'
import { HoldfastError } from '../../../base/errors/error.ts'
import { processState } from '../../../base/world/process-state.ts'
import { notOpenError } from '../commit-guard.ts'
import { listControls } from '../control-statements.ts'
import {
  assertMayConnect,
  type Callback,
  type GatedTransaction,
  kindIf,
  type Library,
  type Send,
} from '../library.ts'
import {
  expectMembers,
  hasMethods,
  intercept,
  member,
  method,
  missingMemberError,
  optional,
  replaceMethod,
} from '../members.ts'
import type { StatementGate } from '../statement-gate.ts'
import { PROBE, type Span, TransactionWatch } from '../transaction-watch.ts'

const NAME = 'postgres.js'

/** The server's key, in an object that belongs to one connection. */
interface Backend {
  readonly pid: unknown
  readonly secret: unknown
}

const QUERY = {
  /** Sends the query, unless `executed` is true. It runs when the query is first awaited. */
  handle: method<() => unknown>(),
  executed: false,
  reject: method<(error: unknown) => void>(),
  handler: method<() => unknown>(),
  strings: new Array<string>(),
  args: new Array<unknown>(),
  options: { onexecute: optional<unknown>() },
  state: optional<Backend | null>(),
  /** Only version 4 has these. `parts` holds the queries of a batch. */
  build: optional<() => unknown>(),
  parts: optional<readonly unknown[]>(),
}

type Query = typeof QUERY

const SQL = {
  unsafe: method<(text: string, params?: readonly unknown[]) => PromiseLike<unknown>>(),
  typed: method<(value: unknown, type: number) => object>(),
  file: method<() => unknown>(),
  /** Each pool has its own copy of this function. */
  json: method<() => unknown>(),
}

const CLIENT = {
  ...SQL,
  begin: method<(work?: Callback) => Promise<unknown>>(),
  reserve: method<() => unknown>(),
}

type Nest = (...args: unknown[]) => Promise<unknown>

const TRANSACTION = { ...SQL, savepoint: method<Nest>() }

/** Version 4 has added these. Its `begin` opens a nested transaction. */
const TRANSACTION_4 = { begin: method<Nest>(), rollback: method<() => unknown>() }

/** The `sql` of one callback. */
interface Scope {
  readonly isNested: boolean
  hasEnded: boolean
  /** Known once the scope has sent a query. */
  transaction?: Span
}

/** The OID of the type `unknown`. The server infers the actual type, and postgres.js converts nothing. */
const UNKNOWN = 705

/** The codes with which version 4 refuses the queries of a scope that has ended. */
const ENDED_CODES = new Set<unknown>(['UNSAFE_TRANSACTION', 'TRANSACTION_ROLLED_BACK'])

/** All copies of Holdfast share one patch, and therefore its state. */
const { scopes, watches, backends, nestedScopes, observed, guarded, ending, checks, ownQueries } =
  processState('postgres-js', () => ({
    scopes: new WeakMap<object, Scope>(),
    watches: new WeakMap<Backend, { readonly key: string; readonly watch: TransactionWatch }>(),
    /** The `state` of the connection on which each handler has sent. */
    backends: new WeakMap<object, Backend>(),
    /** The nested scopes of each transaction, in the order of their savepoints. Version 4 ends them by itself. */
    nestedScopes: new WeakMap<Span, Scope[]>(),
    /** The copies of the driver that are observed, each by its prototype of parameters. */
    observed: new WeakSet<object>(),
    /** The handlers and the transactions that Holdfast has opened. */
    guarded: new WeakSet<object>(),
    /** The transactions whose COMMIT or ROLLBACK has been issued. */
    ending: new WeakSet<Span>(),
    /** The check of each guarded client and of each gated transaction, by its handler. */
    checks: new WeakMap<object, (text: string, values: unknown) => void>(),
    /** What to do at the last moment at which one of Holdfast's queries can still be changed. */
    ownQueries: new WeakMap<object, () => void>(),
  }))

/** A client is the root `sql`, and a transaction is the `sql` that `begin` provides. */
export const postgresJs: Library = {
  name: NAME,
  kindOf: (value) => kindIf(hasMethods(value, 'unsafe', 'typed'), !hasMethods(value, 'end')),
  sender: createSender,
  sharedBy: (sql) => expectMembers(NAME, sql, SQL).json,
  guard(value) {
    const client = expectMembers(NAME, value, CLIENT)
    observeDriver(client)
    if (checks.has(handlerOf(client))) return
    // A fragment of another query is not sent by itself, and so is not checked.
    checks.set(handlerOf(client), () => assertMayConnect(NAME))
    // The queries of these methods have other handlers.
    for (const name of ['begin', 'reserve', 'file'] as const)
      intercept<typeof name, () => unknown>(client, name, () => assertMayConnect(NAME))
  },
  transact: (client, work) => expectMembers(NAME, client, CLIENT).begin(work),
  gate: gateTransaction,
}

/**
 * Gates a transaction and all that are nested in it. They refuse every statement after its end
 * (patch-refuses-only-holdfast-work).
 */
function gateTransaction(outermost: unknown, gate: StatementGate): GatedTransaction {
  let nestedCount = 0
  // The driver's own statements for a savepoint cannot be attributed to their transaction, so they are reported here.
  const nest = async (open: Nest, ...args: unknown[]): Promise<unknown> => {
    const gated = args.map((each) =>
      typeof each === 'function' ? (nested: unknown) => each(gateScope(nested)) : each,
    )
    gate.pass('savepoint hf_nested')
    nestedCount += 1
    try {
      return await open(...gated)
    } catch (error) {
      if (!gate.hasEnded) gate.pass('rollback to hf_nested')
      throw error
    } finally {
      nestedCount -= 1
      if (!gate.hasEnded) gate.pass('release hf_nested')
    }
  }
  const gateScope = (value: unknown): unknown => {
    const sql = expectMembers(NAME, value, TRANSACTION)
    guarded.add(handlerOf(sql))
    checks.set(handlerOf(sql), (text, values) => gate.pass(text, values))
    replaceMethod(sql, 'savepoint', nest)
    intercept(sql, 'file', refuseFile)
    if (queryOf(sql, '').build === undefined) return sql
    const newer = expectMembers(NAME, value, TRANSACTION_4)
    replaceMethod(newer, 'begin', nest)
    intercept(newer, 'rollback', () => gate.refuseEnding())
    return sql
  }
  return { tx: gateScope(outermost), hasOpenNested: () => nestedCount > 0 }
}

function refuseFile(): never {
  throw new HoldfastError('HF_DB_OUTSIDE_TRANSACTION', {
    detail: '`tx.file` sends its statement later, when the transaction may have ended',
    fix: 'Read the file, and pass its text to `tx.unsafe`.',
  })
}

/**
 * Observes the queries of the copy of postgres.js to which a client or a transaction belongs.
 *
 * @throws HF_CONFIG_INVALID (effect none) for versions 4.0 and 4.1.
 */
function observeDriver(sql: typeof SQL): void {
  const copy: object = Object.getPrototypeOf(sql.typed('', UNKNOWN))
  if (observed.has(copy)) return
  const sample = queryOf(sql, '')
  if (sample.state !== null) throw missingMemberError(NAME, 'state')
  // Version 4.1.1 has fixed this, but no member tells it from 4.1.0.
  if (sample.build !== undefined && !hasMethods(sample, 'watch'))
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: 'postgres.js 4.0 and 4.1 can let a nested transaction write after its rollback',
      fix: 'Install the newest version of `postgres`.',
    })
  observed.add(copy)
  const prototype: Query = Object.getPrototypeOf(sample)
  const { handle } = prototype
  prototype.handle = function (this: Query): unknown {
    try {
      // The parts of a batch are queries too.
      const queries = this.executed ? [] : ((this.parts ?? [this]) as readonly Query[])
      for (const query of queries) if (!admit(query, this.handler)) throw notOpenError(NAME)
    } catch (error) {
      this.executed = true
      this.reject(error)
    }
    return handle.call(this)
  }
}

/** Creates a query, which is not sent until it is awaited. */
function queryOf(sql: typeof SQL, text: string, params?: readonly unknown[]): Query {
  return expectMembers(NAME, sql.unsafe(text, params), QUERY)
}

function handlerOf(sql: typeof SQL): object {
  return queryOf(sql, '').handler
}

function joinWithParameter(before: string, after: string, position: number): string {
  return `${before}$${position}${after}`
}

/** Runs when a query is issued, and returns false to refuse it. */
function admit(query: Query, handler: object): boolean {
  const text = String(query.strings[0])
  checks.get(handler)?.(query.strings.reduce(joinWithParameter), query.args)
  const controls = listControls(text)
  let found = scopes.get(handler)
  // A reserved connection has one handler for all of its transactions.
  if (found === undefined || (controls[0] === 'begin' && !guarded.has(handler))) {
    const name = text === 'savepoint ' ? member(query.args[0], 'value') : ''
    scopes.set(handler, (found = { isNested: /^"s\d/.test(String(name)), hasEnded: false }))
  }
  const scope = found
  const { transaction } = scope
  const beforeOwn = ownQueries.get(query)
  const hasEnded =
    scope.hasEnded || (transaction && (transaction.hasEnded || ending.has(transaction)))
  const isGuarded = guarded.has(scope.isNested && transaction ? transaction : handler)
  if (hasEnded && (beforeOwn || isGuarded)) return false
  if (controls.includes('end')) {
    scope.hasEnded = true
    if (transaction) ending.add(transaction)
  }
  if (scope.isNested && text === 'rollback to ') endNested(scope)
  if (beforeOwn) beforeBuilding(query, beforeOwn)
  if (controls.length > 0 || beforeOwn || transaction === undefined)
    beforeSending(query, (backend) => {
      backends.set(handler, backend)
      const watch = watchOf(backend)
      // The query of `file` gets its text only after it was issued.
      watch.noteStatement(beforeOwn ? text : String(query.strings[0]))
      // The pool's own handler sends the BEGIN of each transaction, with `onexecute`, and belongs to none of them.
      if (watch.isOpen !== false && query.options.onexecute === undefined)
        scope.transaction ??= watch.transaction
      if (scope.transaction && guarded.has(handler)) guarded.add(scope.transaction)
      if (scope.isNested && text === 'savepoint ') {
        const nested = nestedScopes.get(watch.transaction) ?? []
        nested.push(scope)
        nestedScopes.set(watch.transaction, nested)
      }
    })
  return true
}

/** A rollback to a savepoint also undoes all later ones. */
function endNested(scope: Scope): void {
  const nested = (scope.transaction && nestedScopes.get(scope.transaction)) ?? []
  const index = nested.indexOf(scope)
  for (const each of index === -1 ? [scope] : nested.splice(index)) each.hasEnded = true
}

/** Calls `listener` just before the driver reads the text that it will send. */
function beforeBuilding(query: Query, listener: () => void): void {
  const { build, strings: value } = query
  // Version 4 caches the text. It can also build a query earlier, for tracing, and after sending it.
  if (build !== undefined) {
    query.build = () => {
      if (query.state === null) listener()
      return build.call(query)
    }
    return
  }
  Object.defineProperty(query, 'strings', {
    get() {
      Object.defineProperty(query, 'strings', { value, writable: true })
      listener()
      return query.strings
    },
  })
}

function beforeSending(query: Query, listener: (backend: Backend) => void): void {
  Object.defineProperty(query, 'state', {
    get: () => null,
    set(value: Backend) {
      Object.defineProperty(query, 'state', { value, writable: true })
      listener(value)
    },
  })
}

/** The driver keeps the object when it reconnects, but the server's key changes. */
function watchOf(backend: Backend): TransactionWatch {
  const key = [backend.pid, backend.secret].join()
  const found = watches.get(backend)
  if (found?.key === key) return found.watch
  found?.watch.noteStatus(false)
  const watch = new TransactionWatch()
  watches.set(backend, { key, watch })
  return watch
}

/** Returns whether the handler's next query would run in its transaction, or `undefined` if only the server knows. */
function isScopeOpen(handler: object): boolean | undefined {
  const backend = backends.get(handler)
  // If Holdfast has opened the scope, only the driver can have ended it, and the query was then refused earlier.
  if (backend === undefined) return guarded.has(handler) ? true : undefined
  const watch = watchOf(backend)
  return watch.isOpen && scopes.get(handler)?.transaction === watch.transaction
}

/** Returns a function that is true until a reserved connection begins its next transaction. */
function bindReserved(sql: typeof SQL): () => boolean {
  const handler = handlerOf(sql)
  const scope = scopes.getOrInsertComputed(handler, () => ({ isNested: false, hasEnded: false }))
  return () => scopes.get(handler) === scope
}

/** Returns the sender for a transaction, or for a reserved connection after BEGIN. */
function createSender(tx: unknown): Send {
  const sql = expectMembers(NAME, tx, SQL)
  observeDriver(sql)
  const isBound = hasMethods(sql, 'release') ? bindReserved(sql) : () => true
  const send: Send = async (statement, params) => {
    // The driver would otherwise encode a string for a `json` column a second time.
    const typed = params.map((value) =>
      value === null || value === undefined ? null : sql.typed(toText(value), UNKNOWN),
    )
    const query = queryOf(sql, statement.text, typed)
    const { handler } = query
    let replacement: string | undefined
    // The driver is about to send something, so the query can only be replaced.
    ownQueries.set(query, () => {
      const isOpen = isBound() && isScopeOpen(handler)
      if (isOpen === true) return
      replacement = isOpen === undefined ? PROBE : 'select'
      Object.assign(query, { strings: [replacement], args: [], built: null })
    })
    const result: Promise<unknown> = Promise.resolve(query)
    await result.catch((error: unknown) => {
      if (ENDED_CODES.has(member(error, 'code'))) throw notOpenError(NAME)
    })
    if (replacement === undefined) {
      const rows = await result
      return { rows, count: member(rows, 'count') }
    }
    if (replacement !== PROBE) throw notOpenError(NAME)
    const backend = backends.get(handler)
    // Without a connection, the probe has failed before it was sent.
    await (backend ? watchOf(backend).noteProbe(result) : result)
    assert(backend !== undefined, 'postgres.js assigns `state` to a query that it sends')
    return send(statement, params)
  }
  return send
}

/** Returns the text from which PostgreSQL reads a parameter. */
function toText(value: unknown): string {
  if (typeof value === 'string') return value
  if (typeof value === 'number' || typeof value === 'bigint') return String(value)
  if (value instanceof Uint8Array) return `\\x${Buffer.from(value).toString('hex')}`
  if (!Array.isArray(value)) return JSON.stringify(value)
  const items = value.map((each: unknown) =>
    each === null || each === undefined
      ? 'NULL'
      : `"${toText(each).replaceAll(/["\\]/g, String.raw`\$&`)}"`,
  )
  return `{${items.join()}}`
}
