/**
 * The sessions that the application's own connections have in the databases of one interactive run.
 *
 * They belong to a process of their own, so that an idle one does not make a service look busy.
 */
import {
  assert,
  DatabaseCalls,
  openDatabase,
  serviceOfSubject,
  type System,
  type Transact,
} from 'holdfast/internal'
import type { Cluster } from '../../cluster/cluster.ts'
import { createWireServer } from '../../database/postgres-wire/serve.ts'
import { WireConnection } from '../../database/postgres-wire/wire-connection.ts'
import { createConnectionPool, type DatabaseServer } from '../../database/server.ts'
import {
  currentExecutionContext,
  type ExecutionContext,
  runAs,
} from '../../kernel/current-process.ts'
import { Incarnation } from '../../kernel/process.ts'
import type { SocketPeer } from '../../node/sockets/memory-socket.ts'
import type {
  ApplicationDatabases,
  ApplicationSession,
} from '../../node/sockets/application-connection.ts'

/** The parts of the run that the sessions use. */
interface SessionContext {
  readonly system: System
  readonly cluster: Cluster
  readonly runAsClient: <T>(work: () => Promise<T>) => Promise<T>
  readonly wallMs: () => number
  readonly findOwner: () => Incarnation | undefined
  /** Lets simulated time pass from `begin` until `isBusy` returns false. */
  readonly runWhile: (begin: () => void, isBusy: () => boolean) => Promise<void>
}

/** Opens the sessions of one run, and ends them with it. */
export class ApplicationSessions implements ApplicationDatabases {
  readonly #context: SessionContext
  readonly #stopListeners = new Set<() => void>()
  #requestsInFlight = 0

  constructor(context: SessionContext) {
    this.#context = context
  }

  /** True while a session waits for a response. */
  get isBusy(): boolean {
    return this.#requestsInFlight > 0
  }

  readonly transact: Transact = async (subject, work) => {
    const { cluster, system, runAsClient } = this.#context
    const service = serviceOfSubject({ name: system.name, works: system.services }, subject)
    const server = cluster.servers.get(service)
    if (server === undefined)
      throw new Error(`'${service}' is sharded, or does not run in this test`)
    const run = async (): ReturnType<typeof work> => {
      const actor = currentExecutionContext()
      assert(actor instanceof Incarnation, 'a call runs in a process')
      const database = openDatabase(createConnectionPool(server, actor), actor.world)
      return new DatabaseCalls(database, 1).transact(work)
    }
    return currentExecutionContext() === undefined ? runAsClient(run) : run()
  }

  wallMs(): number {
    return this.#context.wallMs()
  }

  has(actor: ExecutionContext): boolean {
    return actor instanceof Incarnation && this.#context.cluster.processes.includes(actor.process)
  }

  openSession(name: string | undefined, peer: SocketPeer, onStop: () => void): ApplicationSession {
    const { findOwner, runWhile } = this.#context
    const server = this.#selectServer(name)
    const client = findOwner()
    if (client === undefined) throw new Error('the test system is not running')
    const reportUnsupported = (what: string): void =>
      peer.fail(new Error(`the application's connection ${what} in the test kit`))
    const connection = new WireConnection(
      { ...peer, host: '', port: 0, isSecure: false, from: client, reportUnsupported },
      createWireServer(server, async () => server.acquireExtra(client)),
    )
    this.#stopListeners.add(onStop)
    const unsent: Buffer[] = []
    const flush = (): void =>
      runAs(client, () => connection.onData(Buffer.concat(unsent.splice(0))))
    return {
      send: async (bytes) => {
        unsent.push(bytes)
        this.#requestsInFlight += 1
        await runWhile(flush, () => connection.isBusy).finally(() => (this.#requestsInFlight -= 1))
      },
      close: () => {
        if (!this.#stopListeners.delete(onStop)) return
        void runWhile(
          () => runAs(client, () => connection.onClose()),
          () => false,
        )
      },
    }
  }

  /** Call it before the run's processes end. */
  stop(): void {
    for (const onStop of this.#stopListeners) onStop()
    this.#stopListeners.clear()
  }

  /** The database's name selects a service. Otherwise the calling service gets its own database. */
  #selectServer(name = ''): DatabaseServer {
    const { servers } = this.#context.cluster
    const actor = currentExecutionContext()
    const own = actor instanceof Incarnation ? servers.get(actor.process.service) : undefined
    const [only] = servers.size === 1 ? servers.values() : []
    const server = only ?? servers.get(name) ?? own
    if (server !== undefined) return server
    throw new Error(
      `the test system has several databases. Name one in the connection's URL: ${[...servers.keys()].join(', ')}`,
    )
  }
}
