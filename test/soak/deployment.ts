/**
 * The deployment of the soak test, and the routine operations on it.
 *
 * Two instances call each other over mutual TLS, and reach PostgreSQL over TLS. Only one of them is
 * deployed again and again, because a restart would hide a leak in the other.
 */
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, openSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { Client } from 'pg'
import { ensureDatabase } from '../../src/core/db/postgres/pool.ts'
import { postgresServers, requireServer } from '../../tools/test/servers.ts'
import { type Environment, operate } from '../combined/clients.ts'
import { Instance, PORTS, startDatabases } from '../combined/deployment.ts'
import { freePorts } from '../support/free-ports.ts'
import { queryOnce } from '../support/postgres-cluster.ts'
import { createCa, type IssuedCertificate, issueFor, SecretVolumes } from '../support/test-pki.ts'
import type { Usage } from './process.ts'
import { SOURCE_NODE_FLAGS } from '../support/node-options.ts'

/** In the order of their internal ports. */
const SERVICES = ['ledger', 'reports', 'wallets']

/** Instances read new certificate files within two seconds. */
const ROTATION_STEP_MS = 6_000

/** The dump of a large database keeps a snapshot open for long, which holds back vacuum. */
const SNAPSHOT_MS = 30_000

/** At this load, the busy tables would reach their own threshold only a few times in an hour. */
const VACUUM_SOONER = `do $$ declare name regclass; begin
  for name in select oid from pg_class where reloptions::text like '%autovacuum_vacuum_threshold%' loop
    execute format('alter table %s set (autovacuum_vacuum_threshold = 200)', name);
  end loop; end $$`

/** `process.ts` collects garbage before it measures the heap. */
const WITH_GC = { execArgv: [...SOURCE_NODE_FLAGS, '--expose-gc'] }

type Databases = Awaited<ReturnType<typeof startDatabases>> & {
  /** The database of `failing-work.ts`. */
  readonly workerUrl: string
}

export class Deployment {
  readonly databases: Databases
  /** The mounted console of the instance that is never restarted. */
  readonly consoleOrigin: string
  readonly #volumes: SecretVolumes
  readonly #permanent: Instance
  readonly #redeployed: Instance
  #ca: IssuedCertificate | undefined
  readonly #leaves = new Map<string, IssuedCertificate>()
  /** The instance that receives no new requests. */
  #removed: Instance | undefined

  private constructor(
    stack: AsyncDisposableStack,
    databases: Databases,
    port: number,
    out: string,
  ) {
    this.databases = databases
    this.#volumes = stack.use(new SecretVolumes())
    const script = new URL('process.ts', import.meta.url)
    const create = (name: string, own: number, consolePort: number): Instance =>
      stack.use(
        new Instance(own, this.#environment(port, consolePort), {
          script,
          log: openSync(join(out, `${name}.log`), 'w'),
        }),
      )
    const consolePort = port + 2 * PORTS
    this.consoleOrigin = `http://127.0.0.1:${consolePort}`
    this.#permanent = create('permanent', port, consolePort)
    this.#redeployed = create('redeployed', port + PORTS, 0)
  }

  /** Starts everything. The instances write their logs to the directory `out`. */
  static async start(stack: AsyncDisposableStack, out: string): Promise<Deployment> {
    const combined = await startDatabases(stack)
    const workerUrl = await ensureDatabase(combined.cluster.primary.url, 'worker')
    const databases = { ...combined, workerUrl, urls: [...combined.urls, workerUrl] }
    for (const url of databases.servers) {
      await queryOnce(url, 'alter system set ssl = on')
      await queryOnce(url, `alter system set autovacuum_naptime = '20s'`)
    }
    const deployment = new Deployment(stack, databases, await freePorts(2 * PORTS + 1), out)
    await deployment.#issueCertificates(await createCa(), [])
    await Promise.all([
      deployment.#permanent.start(2, WITH_GC),
      deployment.#redeployed.start(2, WITH_GC),
    ])
    for (const url of databases.urls) await queryOnce(url, VACUUM_SOONER)
    return deployment
  }

  get origins(): readonly string[] {
    return [this.#permanent, this.#redeployed]
      .filter((each) => each !== this.#removed)
      .map(({ origin }) => origin)
  }

  /** Measures the instance that is never restarted. */
  async readUsage(): Promise<Usage> {
    const { child } = this.#permanent
    child.send('usage')
    const [usage] = await once(child, 'message', { signal: AbortSignal.timeout(60_000) })
    return usage
  }

  async deploy(): Promise<void> {
    this.#removed = this.#redeployed
    await this.#redeployed.stop('SIGTERM')
    await this.#redeployed.start(2, WITH_GC)
    this.#removed = undefined
  }

  /** Replaces the CA and all certificates. A process that keeps the old ones can no longer connect. */
  async rotateCertificates(): Promise<void> {
    const [ca, old] = [await createCa(), this.#ca === undefined ? [] : [this.#ca]]
    this.#trust([ca, ...old])
    await sleep(ROTATION_STEP_MS)
    await this.#issueCertificates(ca, old)
    await sleep(ROTATION_STEP_MS)
    this.#trust([ca])
  }

  /** Limits the jobs until the override expires. */
  async override(): Promise<void> {
    const limit = ['wallets#receipt', '--concurrency', '4', '--for', '1m', '--reason', 'soak test']
    await operate(this.databases, 'overrides', 'set', ...limit)
  }

  /** Dumps all databases. */
  async dump(): Promise<void> {
    const program = join(dirname(requireServer(...postgresServers())), 'pg_dump')
    await using stack = new AsyncDisposableStack()
    for (const url of this.databases.urls) {
      const client = stack.adopt(new Client(url), (each) => each.end())
      await client.connect()
      await client.query('begin isolation level repeatable read')
      const { rows } = await client.query<{ id: string }>('select pg_export_snapshot() as id')
      await promisify(execFile)(program, [
        `--snapshot=${rows[0]?.id}`,
        '--no-sync',
        '--file=/dev/null',
        url,
      ])
    }
    await sleep(SNAPSHOT_MS)
  }

  #trust(cas: readonly IssuedCertificate[]): void {
    for (const [name, leaf] of this.#leaves) this.#volumes.write(name, leaf, cas)
  }

  async #issueCertificates(
    ca: IssuedCertificate,
    alsoTrusted: readonly IssuedCertificate[],
  ): Promise<void> {
    this.#ca = ca
    for (const name of SERVICES) this.#leaves.set(name, await issueFor(name, ca))
    this.#trust([ca, ...alsoTrusted])
    for (const url of this.databases.servers)
      await installCertificate(url, await issueFor('postgres', ca))
  }

  #environment(port: number, consolePort: number): Environment {
    const tls = `?sslmode=verify-full&sslrootcert=${this.#volumes.pathsOf('wallets').caFile}`
    const databases = Object.entries(this.databases.environment).map(
      ([name, value]) => [name, name.startsWith('DATABASE_') ? value + tls : value] as const,
    )
    const services = SERVICES.map((name, index) => {
      const origins = [port, port + PORTS].map((each) => `https://127.0.0.1:${each + index + 1}`)
      return [`HOLDFAST_URL_${name.toUpperCase()}`, origins.join()] as const
    })
    return {
      ...Object.fromEntries([...databases, ...services]),
      ...this.#volumes.environment,
      SOAK_WORKER_DATABASE_URL: this.databases.workerUrl + tls,
      SOAK_CONSOLE_PORT: String(consolePort),
      COMBINED_PROFILE: 'soak',
      NODE_ENV: 'production',
      HOLDFAST_LOG_OUTPUT: 'errors',
      HOLDFAST_SHUTDOWN_DELAY_MS: '2000',
    }
  }
}

async function installCertificate(url: string, { cert, key }: IssuedCertificate): Promise<void> {
  const [row] = await queryOnce<{ data_directory: string }>(url, 'show data_directory')
  const directory = String(row?.data_directory)
  const { uid, gid } = statSync(directory)
  for (const [name, text] of Object.entries({ 'server.crt': cert, 'server.key': key })) {
    writeFileSync(join(directory, name), text, { mode: 0o600 })
    chownSync(join(directory, name), uid, gid)
  }
  await queryOnce(url, 'select pg_reload_conf()')
}
