/**
 * Observes all connections of `pg` in the process, including those that Prisma and Kysely hide, by replacing methods of
 * the driver's classes.
 *
 * Invariants:
 *   no-write-beside-the-transaction: Inside a Holdfast transaction, no other connection to its database sends a
 *     statement that may write, because that write would commit again with each retry. Reads, other databases, and
 *     tasks that run after the transaction are not affected. If that depends on a function, the connection first looks
 *     the function up. The answer is not kept, because a migration can change it at any time.
 *   lookups-keep-the-order: While a client looks up a function, its later statements wait for their turn.
 *   unanswered-rollback-closes-the-connection: If `abortTransaction` gets no answer, the connection is closed. With the
 *     `query_timeout` of pg, the ROLLBACK would expire in the queue too, and the next caller would join the transaction.
 *   lost-transaction-ends-no-process: The client of a transaction that Holdfast opens has a listener for errors. Its
 *     next statement reports the loss.
 *
 * Rejected: `pg_terminate_backend` for an unanswered rollback. It needs a connection of Holdfast, and behind a pooler
 * the server process may already belong to another client.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { HoldfastError, isHoldfastError } from '../../base/errors/error.ts'
import { afterMicrotasks } from '../../base/world/node.ts'
import { processState } from '../../base/world/process-state.ts'
import { addressOf, type PgAddress } from '../pg-address.ts'
import { effectsOf, selectWritingFunction } from '../statement-effects.ts'
import {
  captureTransaction,
  currentTransaction,
  insideTransaction,
  outsideTransaction,
} from '../transaction-context.ts'
import { findServerError } from './client-errors.ts'
import { findSessionSettingError, type RefusalListener } from './client-session.ts'
import { ABORT, DECLARE, OPEN_MARKER } from './commit-guard.ts'
import { hasMethods, invoke, member } from './members.ts'

type Method = (this: object, ...args: unknown[]) => unknown

/** The call of `db` that opens a transaction. */
export interface Opener extends RefusalListener {
  /** True until `db` has called back. */
  readonly isOpening: boolean
}

/** All copies of Holdfast share one patch, and therefore its state. */
const { patched, exempt, opening, begun, held, unrelated, aliases } = processState(
  'pg-driver',
  () => ({
    /** The names of the methods that have been replaced, by their prototype. */
    patched: new WeakMap<object, Set<string>>(),
    /** Holdfast's own clients. */
    exempt: new WeakSet<object>(),
    /** Says whether a BEGIN is the one for which Holdfast has asked `db`. */
    opening: new AsyncLocalStorage<Opener>(),
    /** The clients that have sent such a BEGIN. A function of `db` can run statements before Holdfast's first one. */
    begun: new WeakMap<object, Opener>(),
    /** The clients that are in a transaction which Holdfast has opened through `db`. */
    held: new WeakSet<object>(),
    /**
     * The clients in a transaction that Prisma has begun outside of Holdfast's. Prisma can send its statements in the async
     * context of another caller, unless it is a `db`.
     */
    unrelated: new WeakSet<object>(),
    /** The address of Holdfast's database, by that of a `db` which reaches it too, for example through a pooler. */
    aliases: new Map<string, string>(),
  }),
)

/** Settles when the last waiting statement of a client has been sent or refused (lookups-keep-the-order). */
const turns = new WeakMap<object, Promise<void>>()

const PG_ENTRY = /[\\/]node_modules[\\/]pg[\\/]lib[\\/]index\.js$/

const BEGIN = /^\s*(?:begin|start transaction)\b/i

/** All copies share this listener, so that a client has it only once. */
const ignore = processState('pg-error-listener', () => (): void => undefined)

/** Observes one copy of the package. It can be repeated. */
export function observePg(pg: unknown): void {
  observePgClient(member(pg, 'Client', 'prototype'))
  patch(member(pg, 'Pool', 'prototype'), 'connect', wrapConnect)
  patch(member(pg, 'Pool', 'prototype'), 'query', wrapPoolQuery)
}

/** Observes the copies that the process has loaded. A library can have its own, beside that of Holdfast. */
export function observeLoadedPg(): void {
  const { cache } = process.getBuiltinModule('node:module').createRequire(process.execPath)
  for (const path in cache) if (PG_ENTRY.test(path)) observePg(cache[path]?.exports)
}

/** Observes the class of a client, which a bundle may hide from `observeLoadedPg`. */
export function observePgClient(client: unknown): void {
  patch(client, 'query', wrapQuery)
}

/** Marks one of Holdfast's own clients, whose statements are never refused. */
export function exemptPgClient(client: object): void {
  exempt.add(client)
}

/** Runs the call of `db` that begins a transaction. */
export function observeBegin<T>(opener: Opener, open: () => T): T {
  return opening.run(opener, open)
}

/** Closes a client if it is still in a transaction that Holdfast has opened. */
export function closeIfHeld(client: object): void {
  if (held.has(client)) void invoke(client, 'end')
}

/** Adds the listener without which a checked-out client ends the process when it loses its connection. */
export function ignoreErrorEvents(client: object): void {
  invoke(client, 'off', 'error', ignore)
  invoke(client, 'on', 'error', ignore)
}

/** Returns the parameters of a call of `query`, from its first two arguments. */
export function valuesOf(query: unknown, values: unknown): unknown {
  if (Array.isArray(values)) return values
  return typeof query === 'object' && query !== null ? Reflect.get(query, 'values') : undefined
}

function wrapQuery(query: Method): Method {
  return function (...args) {
    if (exempt.has(this)) return query.apply(this, args)
    const text = textOf(args[0])
    if (text.includes(ABORT)) return closeUnlessAnswered(this, query.apply(this, args))
    // The statement is sent once Holdfast has verified the client's database.
    if (text === DECLARE) noteAlias(this)
    if (held.has(this)) return query.apply(this, args)
    const isOpening = text.includes(OPEN_MARKER)
    const isSuspect =
      !isOpening && mayWriteInTransaction(text) && !unrelated.has(this) && isSameDatabase(this)
    if (isSuspect && effectsOf(text).mayWrite) return refuse(args, besideError())
    if (isOpening) addUntilIdle(held, this)
    else if (BEGIN.test(text)) noteBegin(this, args[0])
    const error = begun.has(this)
      ? findSessionSettingError('HF_CONFIG_INVALID', text, valuesOf(args[0], args[1]), true)
      : undefined
    if (error !== undefined) {
      begun.get(this)?.noteRefusal(error)
      return refuse(args, error)
    }
    if (isSuspect) return sendInTurn(this, query, args, effectsOf(text).calls)
    return turns.has(this) ? sendInTurn(this, query, args, []) : query.apply(this, args)
  }
}

/** Sends a statement after those that wait, unless one of `calls` can write. Returns what `query` would. */
function sendInTurn(
  client: object,
  query: Method,
  args: readonly unknown[],
  calls: readonly string[],
): unknown {
  const checked = Promise.resolve(turns.get(client)).then(() =>
    assertOnlyReads(client, query, calls),
  )
  const sent = checked.then(() => query.call(client, ...args))
  const turn: Promise<void> = checked
    .catch(ignore)
    .then(() => void (turns.get(client) === turn && turns.delete(client)))
  turns.set(client, turn)
  const [first, respond] = [args[0], args.at(-1)]
  const isStream = hasMethods(first, 'submit')
  if (typeof respond !== 'function' && !isStream) return sent
  void sent.catch((error: unknown) =>
    typeof respond === 'function'
      ? callBack(respond, error)
      : invoke(first, 'handleError', error, member(client, 'connection')),
  )
  return isStream ? first : undefined
}

async function assertOnlyReads(
  client: object,
  query: Method,
  calls: readonly string[],
): Promise<void> {
  if (calls.length === 0) return
  const found = await query.call(client, selectWritingFunction(calls))
  const name = member(found, 'rows', '0', 'name')
  if (typeof name === 'string') throw besideError(name)
}

/** What the callback throws is an uncaught exception, as with the driver itself. */
function callBack(respond: unknown, ...args: readonly unknown[]): void {
  afterMicrotasks(() => Reflect.apply(Object(respond), undefined, args))
}

/** The transaction may have ended by the time that the pool has a client for a statement which is not awaited. */
function wrapPoolQuery(query: Method): Method {
  return function (...args) {
    const text = textOf(args[0])
    if (!mayWriteInTransaction(text)) return query.apply(this, args)
    // A client resolves the URL, the options and the environment. It does not connect by itself.
    const client = Reflect.construct(Object(member(this, 'Client')), [member(this, 'options')])
    if (!isSameDatabase(Object(client))) return query.apply(this, args)
    if (effectsOf(text).mayWrite) return refuse(args, besideError())
    // The pool's client looks up the functions, in a scope that lasts until the statement has ended.
    const respond = args.at(-1)
    const given = typeof respond === 'function' ? args.slice(0, -1) : args
    const send = async (): Promise<unknown> => query.apply(this, given)
    const sent = insideTransaction(send, currentTransaction()?.address)
    if (typeof respond !== 'function') return sent
    return void sent.then(
      (result) => callBack(respond, undefined, result),
      (error: unknown) => callBack(respond, error),
    )
  }
}

/** A pool calls back in the context of whichever code has freed a client, and a socket keeps that of its first caller. */
function wrapConnect(connect: Method): Method {
  return function (callback) {
    const asCaller = captureTransaction()
    const bound =
      typeof callback === 'function'
        ? (...args: unknown[]): unknown => asCaller(() => callback(...args))
        : callback
    return outsideTransaction(() => connect.call(this, bound))
  }
}

function textOf(query: unknown): string {
  const text = typeof query === 'string' ? query : member(query, 'text')
  return typeof text === 'string' ? text : ''
}

function mayWriteInTransaction(text: string): boolean {
  if (currentTransaction() === undefined) return false
  const { mayWrite, calls } = effectsOf(text)
  return mayWrite || calls.length > 0
}

/** An embedded or a simulated database has no address. It stands in for whichever database the application uses. */
function isSameDatabase(client: PgAddress): boolean {
  const address = currentTransaction()?.address
  const other = addressOf(client)
  return address === undefined || address === other || address === aliases.get(other)
}

function noteBegin(client: object, query: unknown): void {
  // Only Prisma asks for the rows of a BEGIN as arrays.
  const isPrisma = member(query, 'rowMode') === 'array'
  if (isPrisma && currentTransaction() === undefined) addUntilIdle(unrelated, client)
  const opener = opening.getStore()
  if (opener?.isOpening !== true) return
  ignoreErrorEvents(client)
  if (deleteWhenIdle(begun, client)) begun.set(client, opener)
}

function noteAlias(client: PgAddress): void {
  const address = currentTransaction()?.address
  if (address !== undefined) aliases.set(addressOf(client), address)
}

/** `volatile` names the function that makes the statement a write. */
function besideError(volatile?: string): HoldfastError {
  const [cause, step] =
    volatile === undefined
      ? ['', '']
      : [
          `, because it calls the volatile function '${volatile}'`,
          'If the function only reads, declare it `stable`. ',
        ]
  return new HoldfastError('HF_DB_OUTSIDE_TRANSACTION', {
    detail:
      `another pg client was used inside a Holdfast transaction, for a statement that may write${cause}. ` +
      'It would commit separately, and again with each retry',
    fix:
      step +
      'Use the `tx` that the callback receives, or move the statement out of the transaction. ' +
      'To get a `tx` of your ORM or pool, pass that as the option `db`. ' +
      'A session store cannot use `tx`: call `req.session.regenerate()` before `respondOnce`, ' +
      'and leave `save()` to its middleware.',
  })
}

/** Reports an error as the driver would report that of the statement. */
function refuse(args: readonly unknown[], error: HoldfastError): Promise<never> | undefined {
  if (hasMethods(args[0], 'submit')) throw error
  const callback = args.at(-1)
  if (typeof callback !== 'function') return Promise.reject(error)
  afterMicrotasks(() => callback(error))
  return undefined
}

/** Keeps a client in a set until its transaction has ended. */
function addUntilIdle(clients: WeakSet<object>, client: object): void {
  if (deleteWhenIdle(clients, client)) clients.add(client)
}

/** Removes a client once its transaction has ended. Returns false if that cannot be observed. */
function deleteWhenIdle(clients: Pick<WeakSet<object>, 'delete'>, client: object): boolean {
  // The native binding has no such connection, and `gateConnection` refuses it.
  const connection = member(client, 'connection')
  if (!hasMethods(connection, 'prependListener')) return false
  const onReady = ({ status }: { readonly status: string }): void => {
    if (status !== 'I') return
    clients.delete(client)
    invoke(connection, 'off', 'readyForQuery', onReady)
  }
  // The client's own listener completes the statement.
  invoke(connection, 'prependListener', 'readyForQuery', onReady)
  return true
}

function closeUnlessAnswered(client: object, result: unknown): Promise<unknown> {
  return Promise.resolve(result).catch((error: unknown) => {
    // Holdfast refuses a queued statement once its transaction has ended. The client may then be in the next one.
    if (!isHoldfastError(error) && findServerError(error) === undefined) closeIfHeld(client)
    throw error
  })
}

/** Replaces a method in the class that defines it, once. */
function patch(object: unknown, name: string, wrap: (original: Method) => Method): void {
  let owner: object | undefined
  for (let each = Object(object); each !== null; each = Object.getPrototypeOf(each))
    if (Object.hasOwn(each, 'constructor') && Object.hasOwn(each, name)) owner = each
  if (owner === undefined) return
  const names = patched.getOrInsertComputed(owner, () => new Set())
  if (!names.has(name)) Reflect.set(owner, name, wrap(Reflect.get(owner, name)))
  names.add(name)
}
