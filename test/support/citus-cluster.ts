/** A temporary Citus cluster on loopback: a coordinator and two workers, which a test can crash or disturb. */
import assert from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { appendFile, readFile } from 'node:fs/promises'
import { connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { freePorts } from './free-ports.ts'
import { queryOnce } from './postgres-cluster.ts'
import { createPostgresDirectory } from './postgres-server.ts'

/** One server. */
export interface CitusNode {
  /** A direct connection, as a superuser. */
  readonly url: string
  /** The port under which the cluster knows it. */
  readonly port: number
  start(): Promise<void>
  /** Stops the server as a crash would. */
  crash(): Promise<void>
  readPid(): Promise<number>
}

/** What happens to the next message to a worker that matches. Its connection then breaks. */
export interface Fault {
  readonly at: RegExp
  readonly loses: 'request' | 'response'
}

/** The running cluster. */
export interface CitusCluster extends AsyncDisposable {
  readonly coordinator: CitusNode
  readonly workers: readonly CitusNode[]
  /** Runs a statement on the coordinator. It finds the tables of the service `bank`. */
  query<Row extends object>(text: string): Promise<Row[]>
  addWorker(): Promise<void>
  /** Resolves when the fault has happened. */
  inject(fault: Fault): Promise<void>
  /** Resolves when the next message to a worker that matches is sent. */
  observe(pattern: RegExp): Promise<void>
  /** Until the result is called, every message to a worker that matches breaks its connection. */
  block(pattern: RegExp, onBlocked?: () => void): () => void
}

/** Says why the programs in `bin` cannot run Citus, if they cannot. */
export function findCitusProblem(bin: string): string | undefined {
  const config = join(bin, 'pg_config')
  if (!existsSync(config))
    return `${bin} has no pg_config. Name the folder of PostgreSQL's programs.`
  const shared = execFileSync(config, ['--sharedir'], { encoding: 'utf8' }).trim()
  if (existsSync(join(shared, 'extension/citus.control'))) return undefined
  return `The PostgreSQL in ${bin} lacks the Citus extension: ${shared}/extension has no citus.control. Install Citus for it.`
}

const SETTINGS = `
  listen_addresses = '127.0.0.1'
  unix_socket_directories = ''
  shared_preload_libraries = 'citus'
  citus.enable_statistics_collection = off
  citus.node_conninfo = 'sslmode=disable'
  citus.shard_count = 8
  wal_level = logical
`

const PLUGINS = 'output_plugin_libraries'

/** Starts the cluster. With `isDirect`, no proxy precedes the workers, so that no fault can be injected. */
export async function startCitus({
  bin = process.env['TEST_CITUS_BIN'],
  settings = 'fsync = off',
  isDirect = false,
} = {}): Promise<CitusCluster> {
  assert.ok(bin !== undefined, 'Run this file with `npm run test:extended -- citus BIN_DIR FILE`.')
  await using cleanup = new AsyncDisposableStack()
  const directory = await createPostgresDirectory(join(bin, 'postgres'))
  cleanup.defer(() => directory.remove())
  const proxies = cleanup.use(new FaultyProxies())
  const stops = cleanup.use(new AsyncDisposableStack())
  const startNode = async (name: string, hasProxy: boolean): Promise<CitusNode> => {
    const port = await freePorts(2)
    const data = join(directory.options.cwd, name)
    const pgCtl = [join(bin, 'pg_ctl'), ['-D', name, '-w', '-l', `${name}.log`]] as const
    const control = async (...args: string[]): Promise<void> =>
      void (await promisify(execFile)(pgCtl[0], [...pgCtl[1], ...args], directory.options))
    const node: CitusNode = {
      url: `postgres://postgres@127.0.0.1:${port}/postgres`,
      port: hasProxy ? port + 1 : port,
      start: () => control('start'),
      crash: () => control('-m', 'immediate', 'stop'),
      readPid: async () =>
        Number.parseInt(await readFile(join(data, 'postmaster.pid'), 'utf8'), 10),
    }
    await directory.initialize(name, 'trust')
    await appendFile(join(data, 'postgresql.conf'), `${SETTINGS}port = ${port}\n${settings}\n`)
    // A test may have stopped it already.
    stops.defer(() => node.crash().catch(() => undefined))
    await node.start()
    await queryOnce(node.url, 'create extension citus')
    // Recent versions of PostgreSQL must allow the plugin with which Citus distributes a table concurrently.
    if (
      (await queryOnce(node.url, `select from pg_settings where name = '${PLUGINS}'`)).length > 0
    ) {
      await queryOnce(node.url, `alter system set ${PLUGINS} = pgoutput, citus`)
      await queryOnce(node.url, 'select pg_reload_conf()')
    }
    if (hasProxy) await proxies.listen(node.port, port)
    return node
  }
  const coordinator = await startNode('coordinator', false)
  const query = <Row extends object>(text: string) =>
    queryOnce<Row>(`${coordinator.url}?options=-csearch_path%3Dbank,public`, text)
  await query(`select citus_set_coordinator_host('127.0.0.1', ${coordinator.port})`)
  const workers: CitusNode[] = []
  const addWorker = async (): Promise<void> => {
    const worker = await startNode(`worker${workers.length + 1}`, !isDirect)
    await query(`select citus_add_node('127.0.0.1', ${worker.port})`)
    workers.push(worker)
  }
  await addWorker()
  await addWorker()
  const owned = cleanup.move()
  return {
    coordinator,
    workers,
    query,
    addWorker,
    inject: (fault) => proxies.addOnce(fault),
    observe: (at) => proxies.addOnce({ at }),
    block: (at, onBlocked = () => {}) => proxies.add({ at, loses: 'request' }, onBlocked),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  }
}

/** Without `loses`, the message is delivered. */
type Trigger = Pick<Fault, 'at'> & Partial<Fault>

/** The TCP proxies through which the workers are reached. */
class FaultyProxies {
  readonly #faults = new Map<Trigger, () => void>()
  readonly #open = new DisposableStack()
  readonly #sockets = new Set<Socket>()

  /** Returns the function that removes the fault. */
  add(fault: Trigger, onFault: () => void): () => void {
    this.#faults.set(fault, onFault)
    return () => void this.#faults.delete(fault)
  }

  addOnce(fault: Trigger): Promise<void> {
    return new Promise((resolve) => {
      const remove = this.add(fault, () => {
        remove()
        resolve()
      })
    })
  }

  async listen(port: number, target: number): Promise<void> {
    const server = createServer((near) => this.#forward(near, connect(target, '127.0.0.1')))
    await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve))
    this.#open.defer(() => server.close())
  }

  [Symbol.dispose](): void {
    this.#open.dispose()
    for (const socket of this.#sockets) socket.destroy()
  }

  #forward(near: Socket, far: Socket): void {
    let losesResponse = false
    for (const socket of [near, far]) {
      this.#sockets.add(socket)
      socket.setNoDelay().on('error', () => undefined)
      socket.on('close', () => {
        this.#sockets.delete(socket)
        ;(socket === near ? far : near).destroySoon()
      })
    }
    far.on('data', (data) => (losesResponse ? near.destroy() : near.write(data)))
    near.on('data', (data) => {
      const [fault, onFault] = [...this.#faults].find(([{ at }]) => at.test(String(data))) ?? []
      onFault?.()
      losesResponse ||= fault?.loses === 'response'
      if (fault?.loses === 'request') near.destroy()
      else far.write(data)
    })
  }
}
