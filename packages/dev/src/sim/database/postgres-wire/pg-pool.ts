/**
 * Observes the pools of `pg`, to report connections that are leaked or released with an open
 * transaction. A checkout sends nothing to the server, so the wire protocol cannot show either.
 * It also records the line that sends each statement, through a pool or a client.
 *
 * A pool is recognized when it is constructed, which works for every copy of the package however it
 * was loaded. Its behavior does not change.
 */
import { EventEmitter } from 'node:events'
import { currentExecutionContext, type ExecutionContext } from '../../kernel/current-process.ts'
import type { WireSession } from '../wire-session.ts'
import { findSessions } from '../postgres-wire/serve.ts'
import { captureDriverCall, type DriverCall } from '../driver-call.ts'
import { withAwaitingStack } from '../statement-origin.ts'
import type { Patch } from '../../node/patch/patch.ts'
import { withIdleTimeout } from '../../node/patch/timers.ts'

interface Pool extends EventEmitter {
  readonly options: { readonly idleTimeoutMillis?: number }
  query(...args: readonly unknown[]): unknown
}

interface Client extends EventEmitter {
  query(...args: readonly unknown[]): unknown
  readonly processID: number
  /** False while a query is in flight. */
  readonly readyForQuery: boolean
}

const BEGIN_STATEMENT = /^\s*(?:begin|start\s+transaction)\b[^;]*;?\s*$/i
/** `pg` does not report this mistake, so the simulator raises it as an uncaught error. */
export const OPEN_TRANSACTION_MESSAGE = 'a connection was released with an open transaction'

/** The call of `query` that is on the stack. */
let activeCall: DriverCall | undefined

/** Returns the patch of `EventEmitter.init`, which the constructor of every emitter calls. */
export function pgPoolPatches(): readonly Patch[] {
  // The Node.js typings omit this function.
  const init = Reflect.get(EventEmitter, 'init') as (...args: readonly unknown[]) => void
  function value(this: EventEmitter, ...args: readonly unknown[]): void {
    Reflect.apply(init, this, args)
    if (!isPool(this) && !isClient(this)) return
    const actor = currentExecutionContext()
    const sessions = actor && findSessions(actor)
    if (actor === undefined || sessions === undefined) return
    if (isPool(this)) observePool(this, actor, sessions)
    else observeClient(this, sessions)
  }
  return [{ target: EventEmitter, key: 'init', value }]
}

function isPool(emitter: EventEmitter): emitter is Pool {
  return '_pulseQueue' in emitter && 'query' in emitter
}

function isClient(emitter: EventEmitter): emitter is Client {
  return '_pulseQueryQueue' in emitter && 'query' in emitter
}

function observePool(
  pool: Pool,
  actor: ExecutionContext,
  sessions: ReadonlyMap<number, WireSession>,
): void {
  // A session whose connection is lost leaves `sessions`, but its client still has to be released.
  const checkedOut = new WeakMap<object, WireSession | undefined>()
  pool.on('acquire', (client: Client) => {
    const session = sessions.get(client.processID)
    checkedOut.set(client, session)
    session?.onCheckout()
  })
  pool.on('release', (reason: unknown, client: Client) => {
    const session = sessions.get(client.processID)
    // With a reason, the pool closes the connection, which rolls the transaction back.
    if (session === undefined || reason || (client.readyForQuery && session.status === 'idle'))
      return
    const error = new Error(OPEN_TRANSACTION_MESSAGE)
    const check = (): void => {
      if (session.status !== 'idle' && !session.isCheckedOut) actor.onUncaughtError(error)
    }
    if (client.readyForQuery) check()
    else client.once('drain', check)
  })
  // Old versions of the pool lack this method.
  if (Reflect.has(pool, '_release'))
    wrapMethod(pool, '_release', (release, args) => {
      checkedOut.get(Object(args[0]))?.onCheckin()
      return withIdleTimeout(pool.options.idleTimeoutMillis, () => release(...args))
    })
  // `pool.query` continues in a callback, which runs in the context of whatever has freed a connection.
  wrapMethod(pool, 'connect', (connect, [callback]) => {
    const call = activeCall
    if (call === undefined || typeof callback !== 'function') return connect(callback)
    return connect((...args: unknown[]) =>
      during(call, () => Reflect.apply(callback, undefined, args)),
    )
  })
  observeQueries(pool, (query) => {
    // A transaction started with `pool.query` can never be ended. It is reported here, where the
    // source line is known.
    if (typeof query === 'string' && BEGIN_STATEMENT.test(query))
      actor.onUncaughtError(new Error(OPEN_TRANSACTION_MESSAGE))
  })
}

/** A client queues each query, and submits it once the previous one has completed. */
function observeClient(client: Client, sessions: ReadonlyMap<number, WireSession>): void {
  observeQueries(client)
  wrapMethod(client, '_pulseQueryQueue', (pulse) => {
    const call = activeCall
    const queue: readonly object[] =
      Reflect.get(client, '_queryQueue') ?? Reflect.get(client, 'queryQueue') ?? []
    const added = queue.at(-1)
    if (call !== undefined && added !== undefined)
      wrapMethod(added, 'submit', (submit, args) => {
        const session = sessions.get(client.processID)
        if (session !== undefined) session.findCall = () => call
        return submit(...args)
      })
    return pulse()
  })
}

function observeQueries(target: Pool | Client, onQuery?: (query: unknown) => void): void {
  wrapMethod(target, 'query', (query, args) => {
    onQuery?.(args[0])
    const call = activeCall ?? captureDriverCall()
    const result = during(call, () => query(...args))
    const isNative = result instanceof Promise && result.constructor === Promise
    return isNative ? withAwaitingStack(result, (stack) => call.stacks.push(stack)) : result
  })
}

function during(call: DriverCall, work: () => unknown): unknown {
  const previous = activeCall
  activeCall = call
  try {
    return work()
  } finally {
    activeCall = previous
  }
}

function wrapMethod(
  target: object,
  key: string,
  wrapper: (original: (...args: unknown[]) => unknown, args: readonly unknown[]) => unknown,
): void {
  const value = new Proxy(Reflect.get(target, key), {
    apply: (real, self, args: readonly unknown[]): unknown =>
      wrapper((...given) => Reflect.apply(real, self, given), args),
  })
  Object.defineProperty(target, key, { value, writable: true, configurable: true })
}
