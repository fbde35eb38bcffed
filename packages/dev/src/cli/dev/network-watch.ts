/**
 * Detects network access inside a handler's transaction, for `holdfast dev`.
 *
 * The types prevent a handler from using `call` in a transaction, but not from using the global
 * `fetch` or an SDK. Such a request holds the transaction's locks while it waits, is not rolled
 * back, and is sent again when the transaction is retried.
 *
 * New requests and connections are seen through `node:diagnostics_channel`. Two functions are
 * wrapped as well: `fetch`, whose channel fires after the caller has left the stack, and
 * `Socket.write`, because a write to an open connection has no channel.
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { Socket } from 'node:net'
import {
  currentContext,
  isFrameworkFrame,
  findUserLocation,
  currentTransaction,
} from 'holdfast/internal'

/** One use of the network inside a transaction. */
export interface NetworkAccess {
  /** `orders.place`, or `inventory<orders.placed`. */
  readonly operation: string
  /** What was used, such as `fetch`. */
  readonly api: string
  /** `orders/service.ts:12`, if the stack has a frame outside Node.js and Holdfast. */
  readonly line: string | undefined
}

const CHANNELS: Readonly<Record<string, string>> = {
  'undici:request:create': 'an HTTP request',
  'http.client.request.created': 'an HTTP request',
  'http2.client.stream.created': 'an HTTP/2 request',
  'net.client.socket': 'a socket',
  'udp.socket': 'a UDP socket',
}

/** The maximum number of distinct source lines that are reported. */
const REPORTS_MAX = 1_000

const FRAMES_MAX = 60

/**
 * Calls `report` once for each operation and source line. Returns a function that stops watching.
 */
export function watchNetworkAccess(report: (access: NetworkAccess) => void): () => void {
  const check = createCheck(report)
  const listeners = Object.entries(CHANNELS).map(([name, api]) => [name, () => check(api)] as const)
  for (const [name, listener] of listeners) subscribe(name, listener)
  const restoreFetch = intercept(globalThis, 'fetch', (_, [input]) => {
    const url = input instanceof Request ? input.url : String(input)
    if (/^https?:/i.test(url)) check('fetch')
  })
  const restoreWrite = intercept(Socket.prototype, 'write', (socket) => {
    // Standard output can be a socket too, but it has no remote port.
    if (socket instanceof Socket && socket.remotePort !== undefined) check('a socket')
  })
  return () => {
    for (const [name, listener] of listeners) unsubscribe(name, listener)
    restoreFetch()
    restoreWrite()
  }
}

/** The folders from which Holdfast calls the database driver and its other clients. Their traffic is ignored. */
const OWN_CLIENTS = /\/(core\/db|calls\/http|extensions)\//

function createCheck(report: (access: NetworkAccess) => void): (api: string) => void {
  const reported = new Set<string>()
  const transactions = new WeakSet<object>()
  return (api) => {
    const transaction = currentTransaction()
    const operation = currentContext()?.operation
    if (transaction === undefined || operation === undefined) return
    const frames = callerFrames()
    const [nearest] = frames.filter(
      (frame) => !frame.includes('/node_modules/') || isFrameworkFrame(frame),
    )
    if (nearest !== undefined && isFrameworkFrame(nearest) && OWN_CLIENTS.test(nearest)) return
    const isUserCode = nearest !== undefined && !isFrameworkFrame(nearest)
    // A request that was already reported goes on to open a socket and write to it, without the
    // user's code on the stack. Do not report those steps again.
    if (!isUserCode && (api === 'a socket' || transactions.has(transaction))) return
    transactions.add(transaction)
    const line = findUserLocation(frames.join('\n'))
    const key = `${operation} ${line}`
    if (reported.has(key) || reported.size >= REPORTS_MAX) return
    reported.add(key)
    report({ operation, api, line })
  }
}

/** The frames of the current stack that have a file, except those of this module. */
function callerFrames(): readonly string[] {
  const limit = Error.stackTraceLimit
  Error.stackTraceLimit = FRAMES_MAX
  const { stack = '' } = new Error('network access')
  Error.stackTraceLimit = limit
  return stack
    .split('\n')
    .filter((frame) => /[ (](?:file:\/\/)?\//.test(frame))
    .filter((frame) => !frame.includes(import.meta.url) && !frame.includes(import.meta.filename))
}

/** Runs `before` ahead of each call of a method. Returns a function that restores the method. */
export function intercept(
  target: object,
  key: string,
  before: (self: unknown, args: readonly unknown[]) => void,
): () => void {
  // The cast is safe, because each caller passes the name of a method of `target`.
  const original = Reflect.get(target, key) as (...args: readonly unknown[]) => unknown
  const wrapped = new Proxy(original, {
    apply: (method, self, args): unknown => {
      before(self, args)
      return Reflect.apply(method, self, args)
    },
  })
  Reflect.set(target, key, wrapped)
  return () => void Reflect.set(target, key, original)
}
