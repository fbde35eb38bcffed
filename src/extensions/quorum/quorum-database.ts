/**
 * Implements `durability: 'quorum'`: writes go through a `QuorumGate` and a `QuorumConnection`, and
 * reads use the same pool directly.
 *
 * Invariants:
 *   writes-need-the-quorum: A write succeeds only if the synchronous standbys have it and everything that it has read,
 *     even if it changed nothing. A replayed response, a lease, a job's claim and the relay's fetch are all writes, so
 *     none of them depends on a commit that only the primary has.
 *   reads-never-wait-for-quorum: Reads never wait for the quorum.
 */
import { assert } from '../../core/base/errors/assert.ts'
import { HoldfastError, isHoldfastError } from '../../core/base/errors/error.ts'
import type { DatabaseDeclaration, Durability, Rows } from '../../core/model/executor.ts'
import type { World } from '../../core/base/world/world.ts'
import type { ConnectionPool, Statement } from '../../core/db/connection.ts'
import { openDatabase } from '../../core/db/create-database.ts'
import type { Database, StatementOptions } from '../../core/db/database.ts'
import { distributionOf } from '../../services/context/distribution.ts'
import { DEFAULT_SCHEMA } from '../../core/db/framework-schema.ts'
import { QuorumConnection } from './quorum-connection.ts'
import { QuorumGate } from './quorum-gate.ts'
import { INSPECT_QUORUM, type QuorumStatus } from '../../core/db/quorum-sql.ts'
import { isWrite } from '../../core/db/database-view.ts'
import { isDevelopmentOrTest } from '../../services/config/node-env.ts'

type DatabaseWorld = Pick<World, 'clock' | 'timers' | 'random'>

/** Holdfast's statements name its schema `hf`, and the pool replaces that name. */
type GatedDatabase = Database & { readonly '~schema': string }

const VERIFY_TIMEOUT_MS = 10_000

/** A role that the connection switches to by default could not see the login role's sessions. */
const USE_LOGIN_ROLE: Statement = {
  text: `select set_config('role', 'none', true)`,
  params: [],
  isSetting: true,
}

/**
 * Like `openDatabase`, with the declared durability or distribution. An embedded database has no
 * standbys and no workers, so neither applies to it.
 */
export function openDurableDatabase(
  connections: ConnectionPool,
  world: DatabaseWorld,
  db: Pick<DatabaseDeclaration, 'durability' | '~distribution'>,
): Database {
  const distribution = connections.isServer === true ? distributionOf(db) : undefined
  if (distribution !== undefined) return distribution.open(connections, world)
  if (db.durability !== 'quorum' || connections.exclusive) return openDatabase(connections, world)
  const gate = new QuorumGate(world.timers, () => inspect(connections, world))
  const database = withGate(connections, world, gate)
  const close = async (): Promise<void> => {
    gate.stop()
    await database.close()
  }
  return { ...database, close }
}

/**
 * Checks at startup that the database provides the declared durability.
 *
 * @throws HF_DB_NO_QUORUM (effect none), or HF_CONFIG_INVALID for an embedded database in production.
 */
export async function verifyDurability(
  database: Database,
  { durability }: { readonly durability?: Durability },
  nodeEnv: string | undefined,
): Promise<void> {
  const isProduction = nodeEnv !== undefined && !isDevelopmentOrTest(nodeEnv)
  if (durability === 'quorum' && database.exclusive && isProduction) {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: "durability: 'quorum' is declared, but an embedded database has no standbys",
      fix: 'Set DATABASE_URL to a PostgreSQL primary with synchronous standbys (docs/services/postgres.md).',
    })
  }
  await database.verifyQuorum?.()
}

function withGate(
  connections: ConnectionPool,
  world: DatabaseWorld,
  gate: QuorumGate,
): GatedDatabase {
  const reads = openDatabase(connections, world)
  const writes = openDatabase(guardPool(connections, gate), world, reads.share)
  const choose = (texts: readonly { text: string }[], options?: StatementOptions): Database =>
    options?.isLosable !== true && texts.some(({ text }) => isWrite(text)) ? writes : reads
  return {
    '~schema': DEFAULT_SCHEMA,
    exclusive: false,
    isServer: connections.isServer === true,
    share: reads.share,
    query: <Row>(text: string, params?: readonly unknown[], options?: StatementOptions) =>
      choose([{ text }], options).query<Row>(text, params, options),
    queryAll: (statements, options) => choose(statements, options).queryAll(statements, options),
    transaction: (options, work) =>
      (options.readOnly === true ? reads : writes).transaction(options, work),
    // It cannot be guarded, but the transaction that records a migration afterward is.
    async runStandalone(text, options) {
      gate.assertOpen()
      await reads.runStandalone?.(text, options)
    },
    listen: (channel, onNotification) => reads.listen?.(channel, onNotification),
    openDedicated() {
      const dedicated = connections.openDedicated?.()
      return dedicated && withGate(dedicated, world, gate)
    },
    async verifyQuorum() {
      // This comes first, so that a process that keeps restarting adds no waiting backends.
      await gate.refresh()
      try {
        await writes.transaction({ timeoutMs: VERIFY_TIMEOUT_MS }, (tx) => tx.query('select 1'))
      } catch (error) {
        if (isHoldfastError(error, 'HF_DB_COMMIT_UNKNOWN')) gate.assertOpen()
        throw error
      }
    },
    close: () => reads.close(),
  }
}

function guardPool(connections: ConnectionPool, gate: QuorumGate): ConnectionPool {
  return {
    exclusive: false,
    async acquire(waitMsMax) {
      gate.assertOpen()
      const connection = await connections.acquire(waitMsMax)
      try {
        // The gate may have closed during the wait.
        gate.assertOpen()
      } catch (error) {
        connection.release({ broken: false })
        throw error
      }
      return new QuorumConnection(connection, gate)
    },
    close: () => connections.close(),
  }
}

/** Uses a new connection, because those of the pool may all be waiting, or lead to a former primary. */
async function inspect(connections: ConnectionPool, world: DatabaseWorld): Promise<QuorumStatus> {
  const dedicated = connections.openDedicated?.()
  try {
    const [, result] = await openDatabase(dedicated ?? connections, world).queryAll([
      USE_LOGIN_ROLE,
      { text: INSPECT_QUORUM, params: [] },
    ])
    // The statement determines the row type.
    const [status] = (result as Rows<QuorumStatus>).rows
    assert(status !== undefined, 'the quorum status has one row')
    return status
  } finally {
    await dedicated?.close()
  }
}
