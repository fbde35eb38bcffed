/** `pg`. TypeORM, Knex, Sequelize and Drizzle also run on its connections, and use its sender and its gate. */
import { processState } from '../../../base/world/process-state.ts'
import { isDetached } from '../../transaction-context.ts'
import { notOpenError } from '../commit-guard.ts'
import { guardMethod, kindIf, type Library, type Send } from '../library.ts'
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
import { ignoreErrorEvents, observePgClient, valuesOf } from '../pg-driver.ts'
import type { StatementGate } from '../statement-gate.ts'
import { TransactionWatch } from '../transaction-watch.ts'

/** A query in a client's queue. The client calls `submit` at the head, and rejects the query if that returns an error. */
interface QueuedQuery {
  readonly text: unknown
  submit: (connection: unknown) => unknown
}

/** The fields of the protocol's messages ReadyForQuery and CommandComplete. */
type Listener = (message: { readonly status?: string; readonly text?: string }) => void

type Query = (
  query: unknown,
  params?: readonly unknown[],
) => Promise<{ readonly rows: unknown; readonly rowCount: unknown }>

/** A client that has been taken from a pool. */
export interface PooledClient {
  readonly query: Query
  readonly release: (isBroken?: boolean | Error) => void
}

const CLIENT = {
  query: method<Query>(),
  end: method<() => Promise<void>>(),
  on: method<(event: 'error', listener: () => void) => void>(),
  off: method<(event: 'error', listener: () => void) => void>(),
  connection: { prependListener: method<(event: string, listener: Listener) => void>() },
  /** False while a statement is running. */
  readyForQuery: optional<boolean>(),
  /** Older versions call it `queryQueue`. */
  _queryQueue: optional<readonly QueuedQuery[]>(),
  /** Older versions have neither of these. */
  getTransactionStatus: optional<() => string | null>(),
  pipeline: optional<boolean>(),
}

const POOLED_CLIENT = { ...CLIENT, release: method<PooledClient['release']>() }

const POOL = { connect: method<() => Promise<unknown>>() }

type Client = typeof CLIENT

const UNPARSED = { getTypeParser: () => String }

const { watches, checks } = processState('pg', () => ({
  watches: new WeakMap<object, TransactionWatch>(),
  /** The check of the transaction that has last held each client. */
  checks: new WeakMap<object, (text: string, values: unknown) => void>(),
}))

/** A client is a pool, and a transaction is one connection after BEGIN. */
export const pg: Library = {
  name: 'pg',
  kindOf: (value) => kindIf(hasMethods(value, 'query'), member(value, 'totalCount') === undefined),
  sender: (client) => pgSender('pg', client),
  sharedBy: (client) => Object(client),
  guard: (pool) => guardMethod('pg', expectMembers('pg', pool, POOL), 'connect'),
  async transact(pool, work) {
    const client = await checkOut(pool)
    let isBroken = false
    try {
      await client.query('begin')
      await work(client)
      await client.query('commit')
    } catch (error) {
      await client.query('rollback').catch(() => (isBroken = true))
      throw error
    } finally {
      client.release(isBroken)
    }
  },
  gate(tx, gate) {
    const client = expectMembers('pg', tx, POOLED_CLIENT)
    let isHeld = true
    ignoreErrorEvents(client)
    gateConnection('pg', client, gate, () => isHeld)
    // The pool assigns a new `release` at each checkout.
    replaceMethod<'release', PooledClient['release']>(client, 'release', (release, isBroken) => {
      const isOpen = !gate.hasEnded
      isHeld = false
      gate.end()
      release(isOpen ? true : isBroken)
    })
    // The client will serve other callers, so the application gets an object that remains tied to this transaction.
    const query: Query = (...args) => {
      if (!isHeld) throw notOpenError('pg')
      return client.query(...args)
    }
    const get = (_: object, key: PropertyKey): unknown =>
      key === 'query' ? query : Reflect.get(client, key)
    return { tx: new Proxy(client, { get }) }
  },
}

/** Takes a client from a pool. */
export async function checkOut(pool: unknown): Promise<PooledClient> {
  const client = await expectMembers('pg', pool, POOL).connect()
  const pooled = expectMembers('pg', client, POOLED_CLIENT)
  ignoreErrorEvents(pooled)
  return pooled
}

/**
 * Passes every statement of a client to the gate, however a library issues it. After the end of the transaction, that
 * continues while `isHeld` is true. From then on, the library itself must refuse the transaction's statements.
 */
export function gateConnection(
  library: string,
  connection: unknown,
  gate: StatementGate,
  isHeld: () => boolean,
): void {
  const client = expectMembers(library, connection, CLIENT)
  observePgClient(client)
  if (!checks.has(client))
    intercept(client, 'query', (query, values) => {
      if (isDetached()) throw notOpenError(library)
      const text = member(query, 'text') ?? query
      checks.get(client)?.(typeof text === 'string' ? text : '', valuesOf(query, values))
    })
  checks.set(client, (text, values) => {
    if (!gate.hasEnded || isHeld()) gate.pass(text, values)
  })
}

/**
 * Returns the sender for the current transaction of a client, under `statements-need-their-open-transaction` of
 * `transaction-watch.ts`.
 */
export function pgSender(library: string, connection: unknown): Send {
  const client = expectMembers(library, connection, CLIENT)
  const watch = watchOf(client)
  const isBound = watch.bind()
  const refusal = (): Error | undefined =>
    watch.isOpen === true && isBound() ? undefined : notOpenError(library)
  const isBusy = (): boolean =>
    client.readyForQuery === false || queueOf(library, client).length > 0
  return async ({ text }, params) => {
    if (!isBound()) throw notOpenError(library)
    // An older version reveals the status only with a response.
    if (watch.isOpen === undefined) await client.query('')
    // A pipeline has no queue in which the statement could still be stopped.
    while (client.pipeline === true && isBusy()) await client.query('')
    const error = isBusy() ? undefined : refusal()
    if (error) throw error
    const pending = client.query({ text, types: UNPARSED }, params)
    const queued = queueOf(library, client).at(-1)
    if (queued?.text === text)
      replaceMethod(queued, 'submit', (submit, target) => refusal() ?? submit(target))
    const { rows, rowCount } = await pending
    return { rows, count: rowCount }
  }
}

function queueOf(library: string, client: Client): readonly QueuedQuery[] {
  // Newer versions warn about the use of the old name.
  const queue = client._queryQueue ?? member(client, 'queryQueue')
  if (!Array.isArray(queue)) throw missingMemberError(library, '_queryQueue')
  return queue
}

function watchOf(client: Client): TransactionWatch {
  const { connection } = client
  const found = watches.get(connection)
  if (found) return found
  const watch = new TransactionWatch()
  watches.set(connection, watch)
  const known = client.getTransactionStatus?.() ?? null
  if (known !== null) watch.noteStatus(known !== 'I')
  // The client's own listener sends the next statement.
  connection.prependListener('readyForQuery', ({ status }) => watch.noteStatus(status !== 'I'))
  connection.prependListener('commandComplete', ({ text = '' }) => watch.noteSavepoint(text))
  return watch
}
