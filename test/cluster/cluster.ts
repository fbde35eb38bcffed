/**
 * The cluster under test.
 *
 * ```text
 *  front1, front2  (orders, ledger, recorder) ──mutual TLS──▶ back1, back2  (inventory, payments)
 *  bank1, bank2    (bank, recorder with leases in etcd)       provider
 *  combined1, combined2  (the system of test/combined)
 *  db1, db2, db3   (PostgreSQL under Patroni)                 etcd1, etcd2, etcd3
 * ```
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { eventually } from '../support/eventually.ts'
import { ChargeLog } from '../support/provider/charge-log.ts'
import { ensureCertificates } from '../../packages/dev/src/cli/certs/dev-certificates.ts'
import { toEnvName } from '../../src/services/config/config.ts'
import { marketIssuer } from '../support/market-tokens.ts'
import { type Environment, issuer } from '../combined/clients.ts'
import { createDatabaseCertificate, databaseUrl } from './database-tls.ts'
import { createNetwork, DATA_DIRECTORY, Host } from './host.ts'
import type { Options } from './options.ts'
import { etcdUrl, listMembers, rebuildNode, startEtcd, startPatroni } from './patroni.ts'
import { PrimaryMonitor, query } from './primary-monitor.ts'
import { becomesTrue, log } from './wait.ts'

/** The public port of every application host, and the provider's port. */
export const PORT = 4_000

/** The services of each pair of application hosts. */
const SERVICES = {
  front: ['orders', 'ledger', 'marketRecorder'],
  back: ['inventory', 'payments'],
  bank: ['bank', 'bankRecorder'],
  combined: ['wallets', 'ledger', 'reports'],
} as const

const SYSTEMS = { front: 'market', back: 'market', bank: 'bank', combined: 'combined' } as const

/** The databases of the combined system, by the end of their variable's name. */
export const COMBINED_DATABASES = {
  WALLETS: 'wallets',
  WALLETS__B: 'wallets_b',
  LEDGER: 'combined_ledger',
  REPORTS: 'reports',
} as const

type Group = keyof typeof SERVICES

const GROUPS = ['front', 'back', 'bank', 'combined'] as const
const ALL_SERVICES: readonly string[] = [...new Set(Object.values(SERVICES).flat())]
const NODE_COMPILE_CACHE = join(DATA_DIRECTORY, 'compile-cache')
const CHARGE_LOG = join(DATA_DIRECTORY, 'charges.jsonl')

/** See `application-process.ts`. */
const START_FAILED = 75

/** How long a node may take to follow the primary again, before it is rebuilt. */
const REJOIN_MS_MAX = 60_000

/** The hosts, and the state of the database. */
export class Cluster {
  readonly etcd: readonly Host[]
  readonly nodes: readonly Host[]
  readonly front: readonly Host[]
  readonly back: readonly Host[]
  readonly bank: readonly Host[]
  readonly combined: readonly Host[]
  readonly provider: Host
  readonly monitor: PrimaryMonitor
  /** The exits of running applications that the test did not cause. */
  readonly crashes: string[] = []
  readonly replication: Options['replication']

  constructor(replication: Options['replication'], logDirectory: string) {
    createNetwork()
    const create = (prefix: string, length: number): readonly Host[] =>
      Array.from({ length }, (_, index) => new Host(`${prefix}${index + 1}`, logDirectory))
    this.replication = replication
    this.etcd = create('etcd', 3)
    this.nodes = create('db', 3)
    this.front = create('front', 2)
    this.back = create('back', 2)
    this.bank = create('bank', 2)
    this.combined = create('combined', 2)
    this.provider = new Host('provider', logDirectory)
    createDatabaseCertificate(this.nodes)
    this.monitor = new PrimaryMonitor(this.nodes)
  }

  get applications(): readonly Host[] {
    return [...this.front, ...this.back, ...this.bank, ...this.combined]
  }

  get standbys(): readonly Host[] {
    return this.nodes.filter((node) => node !== this.monitor.primary)
  }

  get failovers(): number {
    return this.monitor.promotions.length - 1
  }

  /** Starts everything, and waits until it is healthy. */
  async start(): Promise<void> {
    startEtcd(this.etcd)
    startPatroni(this.nodes, this.etcd, this.replication)
    this.provider.start([process.execPath, pathOf('../support/provider/main.ts')], {
      HOST: this.provider.address,
      PORT: String(PORT),
      PROVIDER_CHARGE_LOG: CHARGE_LOG,
    })
    const certificates = await ensureCertificates(DATA_DIRECTORY, ALL_SERVICES)
    await eventually(() => this.monitor.promotions.length > 0, 'there is a primary')
    // The combined system creates a role for its tenants, and reads the state of its replicas.
    await this.#create(
      'pg_roles where rolname',
      'app',
      'create role app login createrole in role pg_read_all_stats',
    )
    for (const name of [...ALL_SERVICES, ...Object.values(COMBINED_DATABASES)])
      await this.#create('pg_database where datname', name, `create database "${name}" owner app`)
    for (const group of GROUPS)
      for (const host of this[group]) this.#startApplication(host, group, certificates)
    await this.waitUntilHealthy()
  }

  /** Waits until the database can fail over again and every application is ready. */
  async waitUntilHealthy(): Promise<void> {
    if (!(await becomesTrue(() => this.#isReplicating(), REJOIN_MS_MAX, 500))) {
      const streaming = await this.#listStreaming().catch(() => undefined)
      for (const node of this.standbys.filter(({ name }) => streaming?.has(name) === false)) {
        log(`${node.name} does not follow the primary, so it is rebuilt`)
        await rebuildNode(node)
      }
      await eventually(() => this.#isReplicating(), 'both standbys replicate')
    }
    for (const { name, address } of this.applications) {
      await eventually(async () => {
        const signal = AbortSignal.timeout(5_000)
        const response = await fetch(`http://${address}:${PORT}/readyz`, { signal })
        await response.arrayBuffer()
        return response.ok
      }, `${name} is ready`)
    }
  }

  /** The variables that the combined system's instances and its CLI share. */
  combinedEnvironment(user: string): Environment {
    const urls = Object.entries(COMBINED_DATABASES).map(
      ([suffix, name]) => [`DATABASE_URL_${suffix}`, databaseUrl(user, name)] as const,
    )
    return {
      ...issuer.environment,
      ...Object.fromEntries(urls),
      COMBINED_PROFILE: this.replication,
      NODE_COMPILE_CACHE,
    }
  }

  /** Reads the provider's charges from its disk. */
  readChargeLog(): ChargeLog {
    const text = existsSync(CHARGE_LOG) ? readFileSync(CHARGE_LOG, 'utf8') : ''
    const lines = text.split('\n').slice(0, -1)
    return new ChargeLog(
      lines.map((line) => JSON.parse(line)),
      () => undefined,
    )
  }

  /** Retries, because a loaded machine can have a failover even now. */
  async #create(catalog: string, name: string, statement: string): Promise<void> {
    await eventually(async () => {
      const { primary } = this.monitor
      const found = await query(primary, 'postgres', `select from ${catalog} = $1`, [name])
      if (found.length === 0) await query(primary, 'postgres', statement)
      return true
    }, `${name} exists`)
  }

  async #listStreaming(): Promise<ReadonlyMap<unknown, unknown>> {
    const text = `select application_name as name, sync_state from pg_stat_replication
      where state = 'streaming' and pg_current_wal_lsn() - replay_lsn < 1000000`
    const rows = await query(this.monitor.primary, 'postgres', text)
    return new Map(rows.map((row) => [row['name'], row['sync_state']]))
  }

  async #isReplicating(): Promise<boolean> {
    const streaming = await this.#listStreaming()
    if (!this.standbys.every(({ name }) => streaming.has(name))) return false
    // Patroni promotes only a standby that it has recorded as synchronous.
    const members = await listMembers(this.monitor.primary)
    return (
      members.some(({ name, role }) => role === 'leader' && name === this.monitor.primary.name) &&
      (this.replication === 'async' ||
        members.some(({ name, role }) => role === 'sync_standby' && streaming.get(name) === 'sync'))
    )
  }

  #startApplication(
    host: Host,
    group: Group,
    certificates: Readonly<Record<string, string>>,
  ): void {
    const system = SYSTEMS[group]
    const environment: Record<string, string> = {
      ...certificates,
      ...marketIssuer.environment,
      ...host.clockEnvironment,
      NODE_ENV: 'production',
      HOLDFAST_LOG_OUTPUT: 'none',
      NODE_COMPILE_CACHE,
      HOST: host.address,
      PORT: String(PORT),
      HOLDFAST_INTERNAL_HOST: host.address,
      HOLDFAST_SERVICES: SERVICES[group].join(),
      HOLDFAST_URL_PROVIDER: `http://${this.provider.address}:${PORT}`,
      ...(group === 'bank' ? { HOLDFAST_ETCD_URL: this.etcd.map(etcdUrl).join() } : {}),
    }
    for (const owner of GROUPS.filter((each) => SYSTEMS[each] === system)) {
      for (const name of SERVICES[owner]) {
        const [suffix, port] = [toEnvName(name), 7_000 + ALL_SERVICES.indexOf(name)]
        const origins = this[owner].map(({ address }) => `https://${address}:${port}`)
        environment[`DATABASE_URL_${suffix}`] = databaseUrl('app', name)
        environment[`HOLDFAST_INTERNAL_PORT_${suffix}`] = String(port)
        environment[`HOLDFAST_URL_${suffix}`] = origins.join()
      }
    }
    if (group === 'combined') {
      // A failover promotes one of these, so the list often includes the primary.
      const replicas = this.standbys.map(({ address }) =>
        databaseUrl('app', COMBINED_DATABASES.LEDGER, address),
      )
      Object.assign(environment, this.combinedEnvironment('app'), {
        DATABASE_REPLICA_URL_LEDGER: replicas.join(),
      })
    }
    host.onExit = (status) => {
      if (status !== START_FAILED) this.crashes.push(`${host.name} exited with ${status}`)
    }
    const node = [process.execPath, '--conditions=holdfast-src', pathOf('application-process.ts')]
    host.start([...node, host.name, system, this.replication, DATA_DIRECTORY], environment)
  }
}

function pathOf(file: string): string {
  return fileURLToPath(new URL(file, import.meta.url))
}
