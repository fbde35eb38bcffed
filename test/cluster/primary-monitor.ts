/**
 * Finds the primary by writing to every node, and points the host name `primary` at it, as the DNS
 * name of a managed database does. Open connections are not touched, so Holdfast must notice by
 * itself that they hang or lead to a former primary.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { Client } from 'pg'
import { databaseUrl, PRIMARY_HOST_NAME } from './database-tls.ts'
import { DATA_DIRECTORY, type Host, run } from './host.ts'
import { log, nowMs } from './wait.ts'

const HOSTS_FILE = join(DATA_DIRECTORY, 'hosts')
const INTERVAL_MS = 100

const TIMELINE = `select case when pg_is_in_recovery() then 0
  else ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int end as timeline`

/** The commit of a transaction that has written waits for the synchronous standbys. */
const WRITE = 'create temporary table written (n int) on commit drop'

type Row = Readonly<Record<string, unknown>>

/** The first commit of a new primary. */
export interface Promotion {
  readonly atMs: number
  readonly host: string
  readonly timeline: number
  /** The work of the combined system that was in progress. */
  readonly interrupted: readonly string[]
}

/** Runs a statement as the superuser, on a connection of its own. */
export async function query(
  host: Host,
  database: string,
  text: string,
  params: readonly unknown[] = [],
): Promise<Row[]> {
  const client = await connect(host, database, 20_000)
  try {
    return (await client.query<Row>(text, [...params])).rows
  } finally {
    void client.end()
  }
}

/** Watches the nodes from its creation until the process exits. */
export class PrimaryMonitor {
  /** The first entry is the initial primary, and each other one is a failover. */
  readonly promotions: Promotion[] = []
  /** Runs when a new primary has committed, before the applications can find it. */
  onPromotion: (node: Host) => Promise<readonly string[]> = async () => []
  #primary: Host | undefined
  #timeline = 0

  constructor(nodes: readonly Host[]) {
    writeFileSync(HOSTS_FILE, '127.0.0.1 localhost\n')
    run(['mount', '--bind', HOSTS_FILE, '/etc/hosts'])
    for (const node of nodes) void this.#watch(node)
  }

  /** The node with the newest timeline that has committed a write. */
  get primary(): Host {
    if (this.#primary === undefined) throw new Error('there is no primary yet')
    return this.#primary
  }

  async #watch(node: Host): Promise<void> {
    let client: Client | undefined
    for (;;) {
      try {
        client ??= await connect(node, 'postgres', 5_000)
        await this.#probe(node, client)
      } catch {
        // Nodes are expected to be down at times.
        void client?.end()
        client = undefined
        await pause(INTERVAL_MS)
      }
      await pause(INTERVAL_MS)
    }
  }

  async #probe(node: Host, client: Client): Promise<void> {
    const { rows } = await client.query<{ timeline: number }>(TIMELINE)
    const timeline = rows[0]?.timeline ?? 0
    const isNewest = (): boolean => timeline > this.#timeline
    if (!isNewest()) return
    await client.query(WRITE)
    const atMs = nowMs()
    const interrupted = node === this.#primary ? [] : await this.onPromotion(node)
    if (!isNewest()) return
    this.#timeline = timeline
    // Patroni can demote a node and promote it again, which is not a failover.
    if (node === this.#primary) return
    this.#primary = node
    this.promotions.push({ atMs, host: node.name, timeline, interrupted })
    // All addresses have the same length, so overwriting in place leaves no moment without an entry.
    const entries = `127.0.0.1 localhost\n${node.address} ${PRIMARY_HOST_NAME}\n`
    writeFileSync(HOSTS_FILE, entries, { flag: 'r+' })
    log(`${node.name} accepts writes on timeline ${timeline} [${interrupted.join(', ')}]`)
  }
}

/** Connects as the superuser. */
export async function connect(host: Host, database: string, timeoutMs: number): Promise<Client> {
  const client = new Client({
    connectionString: databaseUrl('postgres', database, host.address),
    connectionTimeoutMillis: timeoutMs,
    query_timeout: timeoutMs,
  })
  // A lost connection also fails the next statement, where it is handled.
  client.on('error', () => undefined)
  await client.connect()
  return client
}
