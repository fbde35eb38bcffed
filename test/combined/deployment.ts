/** The processes and PostgreSQL servers of the combined system, on this machine's loopback address. */
import assert from 'node:assert/strict'
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { ensureDatabase } from '../../src/core/db/postgres/pool.ts'
import { queryOnce, startCluster } from '../support/postgres-cluster.ts'
import { startPostgres } from '../support/postgres-server.ts'
import type { ReadRows } from './checks.ts'
import { type Environment, issuer } from './clients.ts'
import type { Release } from './contracts.ts'
import { NODE_FLAGS } from '../support/node-options.ts'

/** The public port, and an internal port for each service. */
export const PORTS = 4

interface InstanceOptions {
  /** The entry point. @defaultValue `process.ts` */
  readonly script?: URL
  /** The file descriptor that receives the output. */
  readonly log?: number
}

/** Selects the sources of Holdfast that a process runs. */
interface Build {
  readonly execArgv?: readonly string[]
}

/** One process on a fixed port. */
export class Instance {
  readonly origin: string
  readonly #environment: Environment
  readonly #options: InstanceOptions
  #child: ChildProcess | undefined

  constructor(port: number, environment: Environment, options: InstanceOptions = {}) {
    this.origin = `http://127.0.0.1:${port}`
    this.#environment = { ...environment, PORT: String(port) }
    this.#options = options
  }

  /** Throws if the process has ended. */
  get child(): ChildProcess {
    const child = this.#child
    assert.ok(child?.exitCode === null && child.signalCode === null, `${this.origin} has exited`)
    return child
  }

  async start(release: Release, { execArgv = NODE_FLAGS }: Build = {}): Promise<void> {
    const { script = 'test/combined/process.ts', log } = this.#options
    const child = fork(script, [String(release)], {
      execArgv: [...execArgv],
      env: { ...process.env, ...this.#environment },
      stdio: ['ignore', log ?? 'ignore', log ?? 'inherit', 'ipc'],
    })
    this.#child = child
    const [message] = await Promise.race([once(child, 'message'), once(child, 'exit')])
    assert.equal(message, 'ready', `${this.origin} did not start`)
  }

  async stop(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    const exited = once(this.child, 'exit')
    this.child.kill(signal)
    await exited
  }

  [Symbol.dispose](): void {
    this.#child?.kill('SIGKILL')
  }
}

/** Only the server of the first shard has logical replication, so moves use both methods. */
export async function startDatabases(stack: AsyncDisposableStack) {
  const first = stack.adopt(await startPostgres(['wal_level=logical']), (server) => server.stop())
  const cluster = stack.use(await startCluster())
  const urls = {
    wallets: [await ensureDatabase(first.url, 'a'), await ensureDatabase(cluster.primary.url, 'b')],
    ledger: [await ensureDatabase(cluster.primary.url, 'ledger')],
    reports: [await ensureDatabase(first.url, 'reports')],
  } as const
  const environment = {
    ...issuer.environment,
    DATABASE_URL_WALLETS: urls.wallets[0],
    DATABASE_URL_WALLETS__B: urls.wallets[1],
    DATABASE_URL_LEDGER: urls.ledger[0],
    DATABASE_REPLICA_URL_LEDGER: new URL('/ledger', cluster.standby.url).href,
    DATABASE_URL_REPORTS: urls.reports[0],
  }
  const shardsOf = new Map<string, readonly string[]>(Object.entries(urls))
  const read: ReadRows = async (service, text) => {
    const shards = shardsOf.get(service) ?? assert.fail(service)
    return (
      await Promise.all(shards.map((url) => queryOnce<Record<string, unknown>>(url, text)))
    ).flat()
  }
  const servers = [first.url, cluster.primary.url, cluster.standby.url]
  return { cluster, servers, urls: Object.values(urls).flat(), environment, read }
}
