/**
 * Finds what keeps a guarantee from holding on Citus. A start checks only the declaration and the
 * coordinator, so that it succeeds while a worker restarts. `holdfast doctor` also asks the workers.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { ClusterProblem } from '../../services/context/distribution.ts'
import type { Database, Transaction } from '../../core/db/database.ts'
import type { Service } from '../../services/model/service.ts'
import { HAS_CITUS } from '../../core/db/distribution.ts'
import { READ, readServer, type Server, verifyCoordinator } from './coordinator.ts'

/** A commit takes milliseconds, so an older prepared transaction is waiting for a recovery. */
const PREPARED_SECONDS_MAX = 10

/** See `Distribution.verifyService`. */
export async function verifyService(
  service: Service,
  database: Database,
  hasReplicas: boolean,
): Promise<void> {
  verifyDeclaration(service, hasReplicas)
  if (database.isServer === true) await verifyCoordinator(database)
}

function verifyDeclaration(service: Service, hasReplicas: boolean): void {
  const { name, db, streams, projections, followers } = service
  const conflicts = [
    db.sharding !== undefined && "`sharded`, because Holdfast's moves cannot copy Citus tables",
    hasReplicas && "read replicas, because the coordinator's position says nothing about a worker",
    db.durability === 'quorum' &&
      "durability: 'quorum', because only the coordinator's standbys would be verified",
    db.isolation === 'serializable' &&
      "isolation: 'serializable', because each server detects only its own conflicts",
    streams.length + projections.length + followers.length > 0 &&
      'streams, projections or followers, because their positions are not visible together with the rows of a worker',
  ].filter((each) => each !== false)
  if (conflicts.length === 0) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `service '${name}' is distributed with Citus, and so cannot use ${conflicts.join('; or ')}`,
    fix: 'Remove that, or move it to a service that is not distributed (docs/reference/scaling.md#citus).',
  })
}

/** See `Distribution.verifyTenantRole`. */
export async function verifyTenantRole(
  { name, tenancy }: Service,
  database: Database,
): Promise<void> {
  if (tenancy === undefined || database.isServer !== true) return
  const text = `select from pg_roles where rolname = $1 and not rolcanlogin and ${HAS_CITUS}`
  if ((await database.query(text, [tenancy.role])).rows.length === 0) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `service '${name}': Citus logs in to its workers as the tenant role '${tenancy.role}', which has NOLOGIN`,
    fix: `Run: alter role ${tenancy.role} login. Admit it only from the cluster's own servers (docs/reference/scaling.md#citus).`,
  })
}

/** Runs on each worker, as the role under test. */
const INSPECT_WORKER = `
  select json_build_object(
    'version', current_setting('citus.version'),
    'mayPrepare', current_setting('max_prepared_transactions')::int,
    'isLogical', current_setting('wal_level') = 'logical',
    'isExempt', (select rolsuper or rolbypassrls from pg_roles where rolname = current_user),
    'old', (select count(*) from pg_prepared_xacts
      where database = current_database() and prepared < now() - make_interval(secs => ${PREPARED_SECONDS_MAX})))`

interface Worker {
  readonly version: string
  readonly mayPrepare: number
  readonly isLogical: boolean
  readonly isExempt: boolean
  readonly old: number
}

/** See `Distribution.inspect`. */
export async function inspectCluster(
  { tenancy }: Service,
  database: Database,
): Promise<readonly ClusterProblem[]> {
  return database.transaction(READ, async (tx) => {
    const coordinator = await readServer(tx)
    if (coordinator === undefined) {
      const detail = 'the database has no Citus, so migrations skip their calls of its functions'
      return [{ detail, fix: 'Use the database of a Citus coordinator.' }]
    }
    // The default is longer than this transaction, which could then not name a worker that hangs.
    await tx.query(`set local citus.node_connection_timeout = '5s'`)
    const problems = await inspectWorkers(tx, coordinator)
    if (coordinator.neverRecovers)
      problems.push({
        detail: 'citus.recover_2pc_interval is off, so a crash can leave rows locked forever',
        fix: 'Reset that setting on the coordinator.',
      })
    if (problems.length > 0 || tenancy === undefined) return problems
    await tx.query(`select set_config('role', rolname, true) from pg_roles where rolname = $1`, [
      tenancy.role,
    ])
    return inspectWorkers(tx, coordinator, tenancy.role)
  })
}

async function inspectWorkers(
  tx: Transaction,
  coordinator: Server,
  tenantRole?: string,
): Promise<ClusterProblem[]> {
  const { rows } = await tx.query<{ node: string; role: string; success: boolean; result: string }>(
    `select nodename || ':' || nodeport as node, current_user as role, success, result from run_command_on_workers($1) order by 1`,
    [INSPECT_WORKER],
  )
  return rows.flatMap(({ node, role, success, result }) => {
    const problem = (detail: string, fix: string): ClusterProblem => ({
      detail: `the worker ${node} ${detail}`,
      fix,
    })
    if (!success)
      return problem(
        `cannot be reached as ${role}`,
        'Start it, or restart it if it hangs. If it answers, give that role LOGIN, admit it in pg_hba.conf, and put its password in pg_dist_authinfo.',
      )
    const { version, mayPrepare, isLogical, isExempt, old }: Worker = JSON.parse(result)
    return [
      version !== coordinator.version &&
        problem(`runs Citus ${version}, not ${coordinator.version}`, 'Finish the upgrade.'),
      mayPrepare < coordinator.connectionsMax &&
        problem(
          `allows ${mayPrepare} prepared transactions, but the coordinator has ${coordinator.connectionsMax} connections`,
          'Raise max_prepared_transactions on it.',
        ),
      !isLogical &&
        problem(
          'can move shards only by blocking writes, which can lose a commit that is still unfinished',
          'Set wal_level = logical on it.',
        ),
      role === tenantRole &&
        isExempt &&
        problem(
          `exempts the tenant role ${role} from row-level security`,
          `Run: alter role ${role} nosuperuser nobypassrls`,
        ),
      old > 0 &&
        problem(
          `has ${old} transaction(s) that were prepared over ${PREPARED_SECONDS_MAX} seconds ago and still hold their locks`,
          'As a superuser on the coordinator, run: select recover_prepared_transactions(). If they remain, find their owner in pg_prepared_xacts.',
        ),
    ].filter((each) => each !== false)
  })
}
