/**
 * The `holdfast restored` command, which an operator runs after restoring or copying a database
 * (docs/library/backup-and-restore.md).
 */
import { auditStatement } from '../core/db/audit.ts'
import type { Database, Transaction } from '../core/db/database.ts'
import { listInstalledFeatures } from '../core/schema/framework-migrations.ts'
import { migrate } from '../core/schema/migrate.ts'
import { repairRestore, restoreStatus, type RestoreStatus } from '../core/db/restore.ts'
import { holdWork } from '../core/db/hold-work.ts'
import { RELEASE_OR_DISCARD } from '../core/db/tables/copies.ts'
import { HoldfastError } from '../core/base/errors/error.ts'
import { nodeClock, nodeRandom } from '../core/base/world/node.ts'
import { uuid } from '../core/base/world/random.ts'
import { ALL_TABLES } from '../serve/extensions.ts'
import {
  closeOutdatedCopies,
  compareOwners,
  ownerError,
} from '../extensions/sharding/moves/restored-owners.ts'
import type { Service } from '../services/model/service.ts'
import type { System } from '../services/model/system.ts'
import {
  countHeldWork,
  discardWork,
  hasUnfinishedWork,
  type HeldWork,
  releaseWork,
} from './held-work.ts'
import { userName } from './operations/author.ts'
import { paint, print, printJson } from './output.ts'
import { selectService, withEachDatabase, withShardDatabases } from './project/databases.ts'
import { projectConfig } from './project/load-system.ts'
import { loadOrReadSystem } from './project/read-system.ts'
import { featureTablesOf } from './project/features.ts'

interface Options {
  readonly json?: boolean
  readonly yes?: boolean
  readonly service?: string
  readonly skipIds?: string
  readonly release?: boolean
  readonly discard?: boolean
  readonly hold?: boolean
}

/** What each flag does to the unfinished work. It returns the items whose hold it has ended. */
const DECISIONS = {
  release: releaseWork,
  discard: discardWork,
  hold: (tx: Transaction) => holdWork(tx).then(() => undefined),
}

type Decision = keyof typeof DECISIONS

/** What the command has found and done in one database. */
type Report = RestoreStatus & {
  readonly service: string
  readonly shard: string | undefined
  readonly held: HeldWork | undefined
  readonly decided: HeldWork | undefined
  /** True if `--discard` has found nothing held, although there is unfinished work. */
  readonly hasMissedWork: boolean
  readonly sequences: Awaited<ReturnType<typeof repairRestore>>
  readonly lostEvents: Awaited<ReturnType<typeof findLostEvents>>
}

const MISSED_WORK =
  '  Its unfinished work is not held, and will run. If this is a physical copy, such as a snapshot, ' +
  'run `holdfast restored --hold --yes`, and then repeat this command.'

/** Prints the status of each database. With `yes`, it repairs them first. */
export async function runRestored(folder: string, options: Options): Promise<void> {
  const skipIds = parseSkipIds(options)
  const decision = parseDecision(options)
  const system = await loadOrReadSystem(folder)
  const operator = { actor: userName(), entryId: uuid(nodeRandom, nodeClock.wallMs()) }
  const repairs = skipIds === undefined ? 'repair' : `repair and skip ${skipIds} IDs`
  const action = decision === undefined ? repairs : `${decision} copied work, ${repairs}`
  const services = await withEachDatabase(
    system,
    async (service, database, shard) => {
      const { name } = service
      // The backup may be older than some of Holdfast's tables.
      const features = featureTablesOf(service, projectConfig(system))
      if (options.yes) await migrate(database, [], { features })
      let decided: HeldWork | undefined
      const finish = async (tx: Transaction): Promise<void> => {
        decided = decision && (await DECISIONS[decision](tx))
        const count = Object.values(decided ?? {}).reduce((sum, each) => sum + each, 0)
        tx.beforeCommit(auditStatement(operator, { kind: 'database', name, action, count }))
      }
      const sequences = options.yes ? await repair(database, skipIds, finish) : []
      const status = await restoreStatus(database)
      const lostEvents =
        status.state === 'incomplete' ? undefined : await findLostEvents(system, service, database)
      const held = status.state === 'repaired' ? await countHeldWork(database) : undefined
      const hasMissedWork =
        decision === 'discard' &&
        decided !== undefined &&
        describeHeld(decided) === '' &&
        (await hasUnfinishedWork(database))
      return {
        service: name,
        shard,
        ...status,
        held,
        decided,
        hasMissedWork,
        sequences,
        lostEvents,
      }
    },
    selectService(system, options.service),
  )
  if (services.some(({ state }) => state === 'incomplete')) process.exitCode = 1
  const isHolding = services.some(({ held }) => describeHeld(held) !== '')
  // A script that only repairs must not go on as if the work continued.
  if (isHolding && options.yes && decision === undefined) process.exitCode = 1
  // Nor must one that prepares a physical copy go on to start its workers.
  if (services.some(({ hasMissedWork }) => hasMissedWork)) process.exitCode = 1
  const shardProblems: string[] = []
  for (const service of system.services) {
    const own = services.filter((each) => each.service === service.name)
    if (own[0]?.shard === undefined || own.some(({ state }) => state === 'incomplete')) continue
    shardProblems.push(...(await checkOwners(system, service, options)))
    if (own[0].lostEvents !== undefined)
      shardProblems.push(
        `${service.name}/${own[0].shard} stores the failed and held events of all shards. If it lost commits, also reconcile the tenants of the other shards.`,
      )
  }
  if (options.json) return printJson({ services, shardProblems })
  for (const each of services) printReport(each, decision)
  for (const problem of shardProblems) print(problem)
  if (isHolding || services.some(({ state }) => state === 'restored')) print(RELEASE_OR_DISCARD)
  if (options.yes) return
  const needsRepair = skipIds !== undefined || services.some(({ state }) => state !== 'repaired')
  if (decision !== undefined)
    print(`Nothing was changed. Add --yes to ${decision} the copied work.`)
  else print(`Nothing was changed.${needsRepair ? ' Add --yes to repair these databases.' : ''}`)
}

function printReport(each: Report, decision: Decision | undefined): void {
  const subject = each.shard === undefined ? each.service : `${each.service}/${each.shard}`
  print(`${paint('cyan', subject.padEnd(12))} ${describe(each)}`)
  if (each.decided !== undefined)
    print(
      `  ${decision === 'release' ? 'Released' : 'Discarded'}: ${describeHeld(each.decided) || 'nothing'}`,
    )
  if (each.hasMissedWork) print(MISSED_WORK)
  const held = describeHeld(each.held)
  if (held !== '') print(`  Held: ${held}`)
  for (const { name, lastValue } of each.sequences) print(`  ${name} continues after ${lastValue}`)
  const { edges, after } = each.lostEvents ?? {}
  if (edges !== undefined)
    print(
      `  If it lost commits, the events of ${edges.join(', ')} that arrived after ${after ?? 'its creation'} are missing, and the broker cannot deliver them again.`,
    )
}

/** Returns the incoming edges whose broker deletes what it has delivered, and when this database last recorded an event. */
async function findLostEvents(
  system: System,
  { name }: Service,
  database: Database,
): Promise<{ readonly edges: readonly string[]; readonly after: string | null } | undefined> {
  // Kafka's positions are restored with the waiting events, so it delivers the lost ones again.
  const { redisUrl } = projectConfig(system)
  const edges = system.eventEdges
    .filter(({ source, target, isPushed }) => target === name && source !== name && !isPushed)
    .map((edge) => edge.name)
  if (redisUrl === undefined || edges.length === 0) return undefined
  const { rows } = await database.query<{ after: string | null }>(
    `select to_json(max(created_at)) #>> '{}' as after from hf.inbox where kind = (select hf.inbox_kind('event'))`,
    [],
    { timeoutMs: 600_000 },
  )
  return { edges, after: rows[0]?.after ?? null }
}

/** Describes how the shards disagree about owners. The command fails if the service could not start. */
async function checkOwners(
  system: System,
  service: Service,
  { yes = false }: Options,
): Promise<string[]> {
  return withShardDatabases(system, service, async (shards) => {
    for (const { database } of shards)
      if (!(await listInstalledFeatures(database)).has('sharding')) return []
    const readable = { shards, directory: shards[0], isComplete: true }
    const findings = await compareOwners(readable)
    if (yes) await closeOutdatedCopies(service, readable, findings)
    const error = ownerError(service.name, findings, { isClosed: yes })
    if (error === undefined) return []
    if (!yes || findings.unowned.length > 0) process.exitCode = 1
    return [`${error.detail}. ${error.fix}`]
  })
}

async function repair(
  database: Database,
  skipIds: number | undefined,
  finish: (tx: Transaction) => Promise<void>,
): ReturnType<typeof repairRestore> {
  const installed = await listInstalledFeatures(database)
  const statements = ALL_TABLES.filter(({ name }) => installed.has(name)).flatMap(
    (each) => each.afterRestoreSql ?? [],
  )
  return repairRestore(database, { skipIds, statements, finish })
}

function parseDecision(options: Options): Decision | undefined {
  const [decision, other] = (['release', 'discard', 'hold'] as const).filter(
    (flag) => options[flag],
  )
  if (other === undefined) return decision
  throw new HoldfastError('HF_USAGE', { detail: `--${decision} and --${other} exclude each other` })
}

function parseSkipIds({ skipIds }: Options): number | undefined {
  if (skipIds === undefined) return undefined
  if (/^[1-9]\d{0,14}$/.test(skipIds)) return Number(skipIds)
  throw new HoldfastError('HF_USAGE', { detail: '--skip-ids must be a positive integer' })
}

/** Returns an empty string if nothing is held. */
function describeHeld(held: HeldWork | undefined): string {
  return Object.entries(held ?? {})
    .filter(([, count]) => count > 0)
    .map(([kind, count]) => `${count} ${count === 1 ? kind.slice(0, -1) : kind}`)
    .join(', ')
}

function describe(status: RestoreStatus): string {
  if (status.state === 'repaired') return `restored, and repaired at ${status.at}`
  if (status.state === 'incomplete') return `partly restored: ${status.reason}`
  if (status.state === 'emptied') return 'empty, and not initialized yet'
  if (status.state === 'restored')
    return 'a copy that is not repaired yet, so its unfinished work cannot start'
  return 'no restore detected (a physical copy looks like a failover)'
}
