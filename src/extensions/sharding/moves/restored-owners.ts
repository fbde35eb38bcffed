/**
 * Finds the buckets whose ownership a restore or a failover has rewound on some shards but not on
 * others, and closes their outdated copies.
 *
 * Invariants:
 *   higher-epoch-outdates-a-copy: A copy is outdated if its shard can serve it although any shard or the directory has
 *     a higher epoch (owner-epochs-increase in `routing/ownership.ts`). Closing it deletes no row.
 *   running-moves-cause-no-finding: A move that is running causes no finding. The shards have no common snapshot, so a
 *     finding counts only if a second reading has it too, with the same epochs.
 *   only-operators-assign-ownerless-buckets: Only an operator gives a bucket without an owner to a shard, because its
 *     data may be lost.
 */
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Service } from '../../../services/model/service.ts'
import { assignBuckets } from '../routing/unassigned.ts'
import {
  type BucketOwnership,
  lockBuckets,
  publishRoutes,
  readDirectory,
  type Route,
} from '../routing/ownership.ts'
import { formatBuckets } from '../routing/bucket-ranges.ts'
import type { ShardDatabase } from '../routing/membership.ts'
import { SHORT } from './statement-options.ts'

/** How the shards of a service disagree. */
export interface OwnerFindings {
  /** The outdated copies, with their own epochs (higher-epoch-outdates-a-copy). */
  readonly outdated: readonly Route[]
  /** The buckets without an owner, with their latest epochs. */
  readonly unowned: readonly Omit<Route, 'shard'>[]
  /** The owners that the directory does not know. */
  readonly unpublished: readonly Route[]
}

/** The shards that can be read. */
export interface ReadableShards {
  readonly shards: readonly ShardDatabase[]
  /** The first shard, if it is among them. */
  readonly directory: ShardDatabase | undefined
  /** False if a shard is missing, which could be the owner of any bucket. */
  readonly isComplete: boolean
}

interface Claim extends BucketOwnership, Route {
  readonly isHandedOver: boolean
}

const SELECT_CLAIMS = `
  select bucket::int, state, epoch::float8, $1::text as shard,
    bucket in (select unnest(buckets) from hf.move_part where phase = 'handed-over') as "isHandedOver"
  from hf.shard_bucket order by bucket`

const CLOSE = `
  update hf.shard_bucket set state = 'moved'
  where (bucket, epoch) in (select * from unnest($1::int[], $2::bigint[])) and state in ('owned', 'sealed')`

// Without an end of the pause, the service does not reopen the buckets (`stalled-cut-overs.ts`).
const KEEP_CLOSED = `update hf.move_part set pause_ends_at = null where phase = 'sealed' and buckets && $1::int[]`

const GUIDE = 'See "Restore a shard" in docs/services/backup-and-restore.md.'

/** Compares the shards with each other and with the directory. It changes nothing. @throws HF_DB_* */
export async function compareOwners(readable: ReadableShards): Promise<OwnerFindings> {
  const first = await readFindings(readable)
  if (first.outdated.length + first.unowned.length === 0) return first
  const second = await readFindings(readable)
  const seen = new Set([...first.outdated, ...first.unowned].map((each) => JSON.stringify(each)))
  const isRepeated = (finding: object): boolean => seen.has(JSON.stringify(finding))
  return {
    ...second,
    outdated: second.outdated.filter(isRepeated),
    unowned: second.unowned.filter(isRepeated),
  }
}

async function readFindings(readable: ReadableShards): Promise<OwnerFindings> {
  const { shards, directory, isComplete } = readable
  // The directory is read first, because it learns of an owner last (directory-is-updated-last in
  // `ownership-transfer.ts`).
  const routes = directory === undefined ? [] : await readDirectory(directory.database)
  const results = await Promise.all(
    shards.map(({ name, database }) => database.query<Claim>(SELECT_CLAIMS, [name])),
  )
  const claims = results.flatMap(({ rows }) => rows)
  const latest = new Map<number, number>()
  for (const { bucket, epoch } of [...routes, ...claims])
    latest.set(bucket, Math.max(epoch, latest.get(bucket) ?? 0))
  const isLatest = ({ bucket, epoch }: Route): boolean => epoch === latest.get(bucket)
  const open = claims.filter(({ state }) => state === 'owned' || state === 'sealed')
  const held = new Set(
    [
      ...open.filter(isLatest),
      ...claims.filter(({ isHandedOver }) => isHandedOver),
      // An instance of an earlier release does not know a shard that was added since.
      ...routes.filter(({ shard }) => !shards.some(({ name }) => name === shard)),
    ].map(({ bucket }) => bucket),
  )
  const behind = new Set(routes.filter((each) => !isLatest(each)).map(({ bucket }) => bucket))
  return {
    outdated: open.filter((each) => !isLatest(each)),
    unowned: [...latest]
      .filter(([bucket]) => isComplete && !held.has(bucket))
      .map(([bucket, epoch]) => ({ bucket, epoch })),
    unpublished: open.filter((each) => isLatest(each) && behind.has(each.bucket)),
  }
}

/** Closes the outdated copies, and brings the directory up to date. @throws HF_SHARD_MISMATCH, HF_DB_* */
export async function closeOutdatedCopies(
  service: Service,
  { shards, directory }: ReadableShards,
  { outdated, unpublished }: OwnerFindings,
): Promise<void> {
  for (const { name, database } of shards) {
    const own = outdated.filter(({ shard }) => shard === name)
    const buckets = own.map(({ bucket }) => bucket)
    if (own.length === 0) continue
    // A backup from before the first move has rows without a bucket, which no fence would stop.
    await assignBuckets({ service, database })
    await database.transaction(SHORT, async (tx) => {
      await lockBuckets(tx, buckets)
      await tx.query(CLOSE, [buckets, own.map(({ epoch }) => epoch)])
      await tx.query(KEEP_CLOSED, [buckets])
    })
  }
  if (directory !== undefined && unpublished.length > 0)
    await publishRoutes(directory.database, unpublished)
}

/** Returns the error for the findings, if any needs an operator. */
export function ownerError(
  service: string,
  { outdated, unowned }: OwnerFindings,
  { isClosed }: { readonly isClosed: boolean },
): HoldfastError | undefined {
  const list = (found: OwnerFindings['unowned']): string =>
    `${found.length === 1 ? 'bucket' : 'buckets'} ${formatBuckets(found.map(({ bucket }) => bucket))}`
  const problems = [...Map.groupBy(outdated, ({ shard }) => shard)].map(
    ([shard, copies]) =>
      `shard '${shard}' has an outdated copy of ${list(copies)}${isClosed ? ', which is now closed' : ''}`,
  )
  const latest = Math.max(...unowned.map(({ epoch }) => epoch))
  if (unowned.length > 0) problems.push(`no shard owns ${list(unowned)} (latest epoch ${latest})`)
  if (problems.length === 0) return undefined
  const forCopies = isClosed
    ? 'Reconcile the rows of the closed copy with the owner, and delete them.'
    : 'Run `holdfast restored --yes`, which closes the outdated copy and keeps its rows.'
  return new HoldfastError('HF_SHARD_MISMATCH', {
    detail: `service '${service}': a restore or a failover has undone a move on only some shards: ${problems.join('; ')}`,
    fix: `${unowned.length > 0 ? 'Restore the shards to the same side of the move, or choose an owner.' : forCopies} ${GUIDE}`,
  })
}
