/** The databases and processes on which the combined system (`test/combined/system.ts`) runs. */
import assert from 'node:assert/strict'
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { createTestIssuer } from 'holdfast-dev/tokens'
import { ensureDatabase } from '../../packages/holdfast/src/adapters/postgres/pool.ts'
import type { ReadRows } from '../combined/checks.ts'
import { combined } from '../combined/system.ts'
import type { Driver } from '../combined/tenants.ts'
import { queryOnce, startCluster } from '../support/postgres-cluster.ts'
import { startPostgres } from '../support/postgres-server.ts'

/** The public port, and an internal port for each service. */
export const PORTS = 4
const PATIENCE_MS = 120_000

const issuer = createTestIssuer({ system: combined })

/** Repeats a check until it passes, and throws its last error if it never does. */
export async function eventually(check: () => Promise<void> | void): Promise<void> {
  const deadlineMs = performance.now() + PATIENCE_MS
  for (;;) {
    try {
      return await check()
    } catch (error) {
      if (performance.now() > deadlineMs) throw error
      await sleep(200)
    }
  }
}

/** Selects the sources of Holdfast that a process runs. */
interface Build {
  readonly checkout?: string | undefined
  readonly execArgv?: readonly string[]
}

/** One process on a fixed port. */
export class Instance {
  readonly port: number
  readonly #environment: Readonly<Record<string, string>>
  #child: ChildProcess | undefined

  constructor(port: number, environment: Readonly<Record<string, string>>) {
    this.port = port
    this.#environment = environment
  }

  async start(release: 1 | 2, { checkout = '.', execArgv = [] }: Build = {}): Promise<void> {
    const child = fork(`${checkout}/test/chaos/combined-process.ts`, [String(release)], {
      execArgv: ['--conditions=holdfast-src', ...execArgv],
      env: { ...process.env, ...this.#environment, PORT: String(this.port) },
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    })
    this.#child = child
    const [message] = await Promise.race([once(child, 'message'), once(child, 'exit')])
    assert.equal(message, 'ready')
  }

  async stop(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    const child = this.#child
    assert.ok(child?.exitCode === null, 'the process has not ended by itself')
    const exited = once(child, 'exit')
    child.kill(signal)
    await exited
  }

  [Symbol.dispose](): void {
    this.#child?.kill('SIGKILL')
  }
}

/** Sends requests to the instances in turn. */
export function createDriver(instances: readonly Instance[], signal: AbortSignal): Driver {
  let count = 0
  return {
    token: (claims) => issuer.token(claims),
    sleep: (ms) => sleep(ms, undefined, { signal }),
    async request(_, { method, path, headers, body }) {
      const { port } = instances[(count += 1) % instances.length] ?? assert.fail()
      const response = await fetch(`http://127.0.0.1:${port}${path}`, {
        method,
        headers: { ...headers, 'content-type': 'application/json' },
        ...(body === undefined ? {} : { body: JSON.stringify(body) }),
      })
      return {
        status: response.status,
        headers: Object.fromEntries(response.headers),
        text: await response.text(),
      }
    },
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
  return { cluster, environment, read }
}
