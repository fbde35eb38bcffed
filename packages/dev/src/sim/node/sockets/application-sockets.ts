/**
 * Leads the application's own PostgreSQL connections to the test kit's database (ADR 0124).
 *
 * A pool is usually created at import, and shared by the test and the services. The simulator's sockets cannot serve
 * it, because each belongs to one process, and they exist only while simulated time passes. These patches therefore
 * stay installed. They have no effect on other sockets.
 *
 * Invariants:
 *   real-sockets-get-no-statements: While a test system is open, no startup message or statement is written to a real
 *     socket.
 *   test-addresses-stay-simulated: An address that has led to a test system never leads to a real server in this
 *     process, so a hook that runs after `stop` cannot change a real database.
 */
import { Socket } from 'node:net'
import nodeTls from 'node:tls'
import { devHooks, interceptConnect, type Transact } from 'holdfast/internal'
import { isPostgresStartup } from '../../../wire/index.ts'
import { currentExecutionContext } from '../../kernel/current-process.ts'
import { markSecure } from './memory-socket.ts'
import { asFunction, divertSockets, parseArguments } from './node-api.ts'
import {
  ApplicationConnection,
  type ApplicationDatabases,
  NOT_RUNNING,
} from './application-connection.ts'

/** Gives access to the current run of a test system, which has none during a reset. */
type FindRun = () => ApplicationDatabases | undefined

/**
 * A connection says nothing until it is open, so it is recognized by its caller: `pg` or postgres.js. A second version
 * is installed under an alias, such as `postgres-4`.
 */
const DRIVER_FRAME = /node_modules[\\/](?:pg|postgres)(?:-\d+)?[\\/]/

const REAL_CONNECTION =
  'the test kit has blocked a connection to a real PostgreSQL server. Start the kit before the first query, and do not bundle `pg` or `postgres` in tests'

const BLOCKED_CONNECTION =
  'the simulator has blocked a connection to a real PostgreSQL server. A module that the scenario imports ' +
  'uses its pool in top-level code. Move that query to the entry of the program, or do not import the module'

let systems: readonly FindRun[] = []
let isPatched = false
let blocks = 0
const addresses = new Set<string>()
const diverted = new WeakSet<object>()

/** Leads new connections to a test system, until the returned function is called. Call it outside a simulation. */
export function serveApplication(findRun: FindRun): () => void {
  if (!isPatched) installPatches()
  isPatched = true
  systems = [...systems, findRun]
  return () => void (systems = systems.filter((each) => each !== findRun))
}

/**
 * Fails each PostgreSQL connection that code outside a simulation opens, until the returned function is called. A
 * scenario imports modules of the application, whose top-level code may use their pool.
 */
export function blockRealDatabases(): () => void {
  if (!isPatched) installPatches()
  isPatched = true
  blocks += 1
  return () => void (blocks -= 1)
}

/**
 * Returns true for the stack of a real timer that the driver of such a pool has started. postgres.js 4 keeps the timer
 * functions that it finds when the pool is created. Like the pool, its timeouts belong to no simulated process.
 */
export function isPoolTimer(stack = ''): boolean {
  const caller = /\(node:timers:.*\n(.*)/.exec(stack)?.[1] ?? ''
  return systems.length > 0 && !isInOtherSimulation() && DRIVER_FRAME.test(caller)
}

/** Returns the run of the calling process, or for the test itself that of the newest system. */
function findCurrentRun(): ApplicationDatabases | undefined {
  const actor = currentExecutionContext()
  return systems.map((each) => each()).find((run) => actor && run?.has(actor)) ?? systems.at(-1)?.()
}

/** A simulation that runs beside a test system has its own databases. */
function isInOtherSimulation(): boolean {
  const actor = currentExecutionContext()
  return actor?.isDead === false && !systems.some((each) => each()?.has(actor))
}

const transact: Transact = async (subject, work) => {
  const run = findCurrentRun()
  if (run === undefined || currentExecutionContext()?.isDead === true) throw new Error(NOT_RUNNING)
  return run.transact(subject, work)
}

function installPatches(): void {
  for (const target of [Socket.prototype, nodeTls])
    wrap(target, 'connect', (self, args) => divert(self, args))
  divertSockets(divert)
  interceptConnect(() => (systems.length > 0 && !isInOtherSimulation() ? transact : undefined))
  devHooks.testWallMs = () => (isInOtherSimulation() ? undefined : findCurrentRun()?.wallMs())
  wrap(Socket.prototype, '_writeGeneric', (_, [isBatch, data, , done]) => {
    const first: unknown = isBatch === true ? Object(data)[0]?.chunk : data
    if (systems.length + blocks === 0 || !Buffer.isBuffer(first) || !isPostgresRequest(first))
      return undefined
    asFunction(done)?.(new Error(systems.length > 0 ? REAL_CONNECTION : BLOCKED_CONNECTION))
    return true
  })
}

/** Calls the original function only if `replacement` returns `undefined`. */
function wrap(
  target: object,
  key: string,
  replacement: (self: unknown, args: readonly unknown[]) => unknown,
): void {
  const value = new Proxy(Reflect.get(target, key), {
    apply: (real, self, args: readonly unknown[]): unknown =>
      replacement(self, args) ?? Reflect.apply(real, self, args),
  })
  Reflect.set(target, key, value)
}

/** Handles a call of `socket.connect` or `tls.connect` by a PostgreSQL driver, and returns its result. */
function divert(self: unknown, args: readonly unknown[]): Socket | undefined {
  const { options, callback } = parseArguments(args)
  if (!(self instanceof Socket)) return skipHandshake(Reflect.get(options, 'socket'))
  const address = options.path ?? `${options.host ?? 'localhost'}:${options.port}`
  const isBlocked = blocks > 0 && systems.length === 0 && currentExecutionContext() === undefined
  if (isBlocked && DRIVER_FRAME.test(findCaller()))
    return self.destroy(new Error(BLOCKED_CONNECTION))
  if (systems.length === 0 && !addresses.has(address)) return undefined
  if (isInOtherSimulation()) return undefined
  if (!DRIVER_FRAME.test(findCaller())) return undefined
  addresses.add(address)
  diverted.add(self)
  if (callback !== undefined) self.once('connect', callback)
  new ApplicationConnection(self, findCurrentRun).open()
  return self
}

/** The connection continues on the same socket, without encryption. */
function skipHandshake(socket: unknown): Socket | undefined {
  if (!(socket instanceof Socket) || !diverted.has(socket)) return undefined
  markSecure(socket)
  process.nextTick(() => socket.emit('secureConnect'))
  return socket
}

/** Returns the innermost frame of another package. */
function findCaller(): string {
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 12
  const { stack = '' } = new Error('connect')
  Error.stackTraceLimit = stackTraceLimit
  const otherPackage = /node_modules[\\/](?!(?:@[^\\/]+[\\/])?holdfast)/
  return stack.split('\n').find((line) => otherPackage.test(line)) ?? ''
}

/** True for a startup message, and for bytes that begin with a whole Query, Parse or Bind message. */
function isPostgresRequest(bytes: Buffer): boolean {
  if (isPostgresStartup(bytes)) return bytes.readUInt32BE(0) === bytes.length
  const isStatement = bytes.length > 5 && 'QPB'.includes(bytes.toString('latin1', 0, 1))
  return isStatement && bytes.readUInt32BE(1) > 4 && bytes.readUInt32BE(1) < bytes.length
}
