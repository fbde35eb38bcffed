/**
 * Leader election for an application that does not declare a service.
 */
import { describeEtcdProblem, type EtcdOptions } from './declarations/settings.ts'
import type { ConnectionPool } from '../../core/db/connection.ts'
import { migrate } from '../../core/schema/migrate.ts'
import { openDatabase } from '../../core/db/create-database.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { assertKnownOptions } from '../../core/model/options.ts'
import type { LeaderLease } from '../../core/model/leader-lease.ts'
import { resolveLeaderTtlMs } from './declarations/leader.ts'
import type { Duration } from '../../core/base/time/duration.ts'
import { httpNetwork } from '../../calls/http/network.ts'
import { nodeWorld } from '../../core/base/world/node.ts'
import { borrowConnection, type PgPoolLike } from '../../core/db/postgres/borrowed-connection.ts'
import { connectPostgres } from '../../core/db/postgres/pool.ts'

/** Options for `campaign`. */
export interface CampaignOptions {
  /**
   * The database whose transactions are fenced: a `pg.Pool` or a connection URL. The campaign keeps
   * one connection until it stops, so that a busy pool cannot delay renewals.
   */
  readonly database: PgPoolLike | string
  /** How long the lease lasts without renewal, from 1 second to 10 minutes. @defaultValue '10s' */
  readonly ttl?: Duration
  /** The etcd cluster that grants the lease. @defaultValue the database grants it */
  readonly etcd?: EtcdOptions
  /**
   * Receives the errors of the work and of failed renewals. The campaign continues after them. It
   * must not throw.
   *
   * @defaultValue `console.error`
   */
  readonly onError?: (error: unknown) => void
}

/** A running campaign. */
export interface Campaign {
  /**
   * Aborts the work's signal, renews the lease until the work has ended, and then releases it. It
   * waits for the work for at most 30 seconds. Call it before you end the pool.
   */
  stop(): Promise<void>
}

/**
 * Competes with other processes for the lease `name`, and calls `work` each time that this process
 * wins. The lease is renewed until `work` returns or throws. It is then released, and the process
 * competes again. `signal` aborts when the lease is lost or the campaign stops.
 *
 * A paused process does not notice that it has lost the lease, so begin each transaction with
 * `fence(tx, lease)`. Holdfast's tables are created in the schema `hf` if they are missing.
 *
 * @experimental This API can change in any minor version.
 * @throws HF_DECLARATION_INVALID or HF_CONFIG_INVALID if an argument is invalid, or another database uses the name in
 *   etcd.
 * @throws HF_DB_*, HF_MIGRATION_* if the tables cannot be checked or created.
 * @example
 * const reports = await campaign('reports', { database: pool }, async ({ lease, signal }) => {
 *   while (!signal.aborted) await writeNextReport(lease)
 * })
 * process.once('SIGTERM', () => reports.stop())
 */
export async function campaign(
  name: string,
  options: CampaignOptions,
  work: (term: { readonly lease: LeaderLease; readonly signal: AbortSignal }) => Promise<void>,
): Promise<Campaign> {
  assertKnownOptions(`campaign '${name}'`, options, ['database', 'ttl', 'etcd', 'onError'])
  const { etcd, onError = console.error } = options
  const ttlMs = resolveLeaderTtlMs(name, options.ttl)
  assertValidEtcd(etcd)
  const { Election } = await import('./election.ts')
  const { leadersExtension } = await import('./extension.ts')
  const externalLeases = etcd && (await import('./etcd/lease-store.ts')).etcdLeases(etcd)
  const connections = connect(options.database)
  const network = httpNetwork()
  const world = nodeWorld(network)
  const database = openDatabase(connections, world)
  const close = async (): Promise<void> => {
    await Promise.all([database.close(), network.close()])
  }
  const election = new Election({
    name,
    world,
    database,
    ttlMs,
    externalLeases,
    scope: [],
    work: ({ lease, signal }) => work({ lease, signal }),
    onChange: () => {},
    onError,
  })
  try {
    await migrate(database, [], { features: [{ ...leadersExtension, isUsed: true }] })
    await election.verify()
  } catch (error) {
    await close()
    throw error
  }
  election.start()
  let stopping: Promise<void> | undefined
  return { stop: () => (stopping ??= election.stop().then(close)) }
}

/** Checks the option `etcd`. @throws HF_CONFIG_INVALID (effect none). */
export function assertValidEtcd(etcd: EtcdOptions | undefined): void {
  const problem = etcd && describeEtcdProblem(etcd)
  if (problem !== undefined)
    throw new HoldfastError('HF_CONFIG_INVALID', { detail: `etcd: ${problem}` })
}

function connect(database: CampaignOptions['database']): ConnectionPool {
  if (typeof database === 'string') return connectPostgres({ url: database, poolSize: 1 })
  if ('totalCount' in Object(database) && database.options?.max !== 1)
    return borrowConnection(database)
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: 'the database of a campaign must be a URL, or a pg.Pool with more than one connection',
    fix: 'The campaign keeps one connection for itself. Pass the URL, or raise `max`.',
  })
}
