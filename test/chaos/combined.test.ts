/**
 * The combined system (`test/combined/system.ts`) on real PostgreSQL, in two processes.
 *
 * A hostile tenant's events and sagas fail throughout. After each disruption, every other tenant must
 * complete a round that uses all features. At the end, nothing may be lost, repeated or leaked.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { createTestIssuer } from 'holdfast-dev/tokens'
import { ensureDatabase } from '../../packages/holdfast/src/adapters/postgres/pool.ts'
import { bucketOf } from '../../packages/holdfast/src/features/sharding/routing/index.ts'
import {
  assertBackgroundWorkRanOnce,
  assertNothingLostOrLeaked,
  type ReadRows,
} from '../combined/checks.ts'
import { combined } from '../combined/system.ts'
import { createTenants, type Driver, runTenants } from '../combined/tenants.ts'
import { database } from '../combined/wallets.ts'
import { runCli } from '../support/command-line.ts'
import { freePorts } from '../support/free-ports.ts'
import { queryOnce, startCluster } from '../support/postgres-cluster.ts'
import { startPostgres } from '../support/postgres-server.ts'

/** The public port, and an internal port for each service. */
const PORTS = 4
const PATIENCE_MS = 120_000

const issuer = createTestIssuer({ system: combined })

/** Repeats a check until it passes, and throws its last error if it never does. */
async function eventually(check: () => Promise<void> | void): Promise<void> {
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

/** One process on a fixed port. */
class Instance {
  readonly port: number
  readonly #environment: Readonly<Record<string, string>>
  #child: ChildProcess | undefined

  constructor(port: number, environment: Readonly<Record<string, string>>) {
    this.port = port
    this.#environment = environment
  }

  async start(release: 1 | 2): Promise<void> {
    const child = fork(new URL('combined-process.ts', import.meta.url), [String(release)], {
      execArgv: ['--conditions=holdfast-src'],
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
function createDriver(instances: readonly Instance[], signal: AbortSignal): Driver {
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
async function startDatabases(stack: AsyncDisposableStack) {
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

test('all features work together during crashes, a deploy, moves and a rebuild', async (t) => {
  await using stack = new AsyncDisposableStack()
  const { cluster, environment, read } = await startDatabases(stack)
  const port = await freePorts(2 * PORTS)
  const one = stack.use(new Instance(port, environment))
  const two = stack.use(new Instance(port + PORTS, environment))
  await Promise.all([one.start(1), two.start(1)])

  const tenants = createTenants(createDriver([one, two], t.signal))
  const everyone = [...tenants.honest, tenants.hostile]
  const cli = async (...args: string[]): Promise<void> => {
    const { code, out, errors } = await runCli([...args, 'test/combined'], environment)
    assert.equal(code, 0, out + errors)
  }
  const moveAllTo = async (shard: string): Promise<void> => {
    const buckets = new Set(everyone.map(({ name }) => bucketOf(database.sharding, name)))
    await cli('shards', 'move', [...buckets].join(), '--to', shard, '--max-pause', '60s')
  }
  const disruptions: Record<string, () => Promise<unknown>> = {
    'nothing but the hostile tenant': async () => {},
    'a deploy that adds features': async () => {
      await one.stop('SIGTERM')
      await one.start(2)
      await two.stop('SIGKILL')
      await two.start(2)
      await eventually(async () =>
        assert.deepEqual(
          await read('wallets', `select from hf.projection where state <> 'live'`),
          [],
        ),
      )
    },
    'a move while a process crashes': () =>
      Promise.all([moveAllTo('b'), one.stop('SIGKILL').then(() => one.start(2))]),
    'a rebuild and a crash of a database server': async () => {
      await cli('projections', 'rebuild', 'balances@2', '--yes')
      await cluster.primary.crash()
      await cluster.primary.start()
    },
    'a move back': () => moveAllTo('a'),
  }

  let isFinished = false
  const disrupt = async (): Promise<void> => {
    for (const [name, disruption] of Object.entries(disruptions)) {
      await disruption()
      // The round that is running may have begun before the disruption ended.
      const goals = tenants.honest.map((tenant) => ({ tenant, rounds: tenant.rounds + 2 }))
      await eventually(() =>
        assert.ok(
          goals.every(({ tenant, rounds }) => tenant.rounds >= rounds),
          `progress after ${name}`,
        ),
      )
    }
    isFinished = true
  }
  await Promise.all([runTenants(tenants, 60, () => isFinished), disrupt()])

  await eventually(async () => {
    if ((await read('wallets', `select from hf.outbox where due_at = 'infinity'`)).length > 0)
      await cli('dead-letters', 'redrive', '--yes')
    await assertNothingLostOrLeaked(read, everyone, { maySagasBeCanceled: false })
  })
  await assertBackgroundWorkRanOnce(read)
})
