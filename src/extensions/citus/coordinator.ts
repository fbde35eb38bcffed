/**
 * Checks the server that Holdfast connects to. It asks no worker, so that a start succeeds while one restarts.
 */
import type { Database, Transaction, TransactionOptions } from '../../core/db/database.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { hasCitus } from '../../core/db/distribution.ts'

/** @throws HF_CONFIG_INVALID (effect none) if the server is not a coordinator on which the guarantees hold. */
export async function verifyCoordinator(database: Database): Promise<void> {
  const problem = await database.transaction(READ, findServerProblem)
  if (problem !== undefined) throw new HoldfastError('HF_CONFIG_INVALID', problem)
}

async function findServerProblem(
  tx: Transaction,
): Promise<{ readonly detail: string; readonly fix: string } | undefined> {
  const server = await readServer(tx)
  if (server?.isWorker === true)
    return {
      detail: 'the database URL names a Citus worker',
      fix: "Use the coordinator's address.",
    }
  if (server?.distributesSchemas === true)
    return {
      detail:
        "citus.enable_schema_based_sharding is on, which would distribute Holdfast's own schema",
      fix: "Turn it off for Holdfast's role, and call citus_schema_distribute for each schema that needs it.",
    }
  if (server?.readsInTransaction !== false) return undefined
  return {
    detail:
      'citus.select_opens_transaction_block is off, so a SELECT would reach a worker without its tenant and timeouts',
    fix: 'Reset that setting for the server and the role.',
  }
}

const INSPECT_SERVER = `
  select current_setting('citus.version') as version, current_setting('max_connections')::int as "connectionsMax",
    current_setting('citus.recover_2pc_interval') like '-%' as "neverRecovers",
    current_setting('citus.select_opens_transaction_block')::boolean as "readsInTransaction",
    current_setting('citus.enable_schema_based_sharding')::boolean as "distributesSchemas",
    (select groupid <> 0 from pg_dist_local_group) as "isWorker"`

/** The settings of a Citus server that matter to Holdfast. */
export interface Server {
  readonly version: string
  readonly connectionsMax: number
  readonly neverRecovers: boolean
  readonly readsInTransaction: boolean
  readonly distributesSchemas: boolean
  readonly isWorker: boolean
}

/** Describes the connected server, if it has Citus. */
export async function readServer(tx: Transaction): Promise<Server | undefined> {
  return (await hasCitus(tx)) ? (await tx.query<Server>(INSPECT_SERVER)).rows[0] : undefined
}

/** The options of a transaction that inspects the cluster. */
export const READ: TransactionOptions = { timeoutMs: 20_000, readOnly: true }
