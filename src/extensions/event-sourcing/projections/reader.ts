/**
 * Tells a handler which version of a projection to read.
 *
 * Each transaction chooses among the versions that its own release declares. No shared pointer has
 * to be switched, so two releases can run at once, and a rollback needs no step of its own.
 *
 * Invariants:
 *   unfinished-versions-are-never-read: A transaction never commits after reading a version that was being built or
 *     cleared.
 *   inline-versions-are-complete: An inline version is read only if it includes every committed event.
 *   stopped-projections-read-as-stale: A response is marked as stale if its handler may have read rows that have
 *     stopped changing.
 */
import type { Transaction } from '../../../core/db/database.ts'
import type { Access } from '../../../core/runtime/handler-hooks.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { invalidDeclaration } from '../../../core/model/options.ts'
import {
  type ProjectionId,
  projectionLabel,
  type ProjectionReader,
} from '../declarations/projection.ts'
import type { Service } from '../../../services/model/service.ts'
import { currentContext } from '../../../core/telemetry/context.ts'
import { preventClearing } from './clearing-lock.ts'
import { PARKED_STREAMS } from './parked-streams.ts'

/** A version that has been built. */
export interface LiveVersion {
  readonly version: number
  readonly isInline: boolean
  /** The age of the oldest event that it has not applied, or null if there is none. */
  readonly lagMs: number | null
  /** The same for the events of parked streams. */
  readonly parkedMs: number | null
}

/** A version is this far behind if it is failing, or if no running release has declared it. */
const STALE_MS = 5_000

/** Returns the version that handlers should read, if any. */
export function chooseVersion<V extends LiveVersion>(live: readonly V[]): V | undefined {
  const usable = live
    .filter(({ isInline, lagMs }) => !isInline || lagMs === null)
    .toSorted((one, other) => other.version - one.version)
  return usable.find((each) => behindMs(each) <= STALE_MS) ?? usable[0]
}

/** Returns the age of the oldest event that a version lacks, or 0. */
export function behindMs({ lagMs, parkedMs }: LiveVersion): number {
  return Math.max(0, lagMs ?? 0, parkedMs ?? 0)
}

/** The versions that each transaction may read, by their labels. */
const heldByTransaction = new WeakMap<Transaction, Set<string>>()

/** Returns true if `holdLiveVersion` has returned this version in the transaction. */
export function isHeld(tx: Transaction, id: ProjectionId): boolean {
  return heldByTransaction.get(tx)?.has(projectionLabel(id)) === true
}

/** Creates the `projections` of a handler's context. */
export function createProjectionReader(
  service: Service,
  tx: Transaction,
  access: Access,
): ProjectionReader {
  let chosen: Map<string, Promise<number>> | undefined
  return {
    version(name) {
      chosen ??= new Map()
      const version = chosen.getOrInsertComputed(name, () => readVersion(service, tx, name, access))
      // A handler that does not await the result must not crash the process.
      version.catch(() => undefined)
      return version
    },
  }
}

async function readVersion(
  service: Service,
  tx: Transaction,
  name: string,
  access: Access,
): Promise<number> {
  const versions = service.projections.flatMap((each) => (each.name === name ? each.version : []))
  if (versions.length === 0)
    throw invalidDeclaration(`service '${service.name}'`, `there is no projection '${name}'`)
  return holdLiveVersion(service, tx, { name, versions, choose: chooseVersion }, access)
}

interface Choice {
  readonly name: string
  readonly versions: readonly number[]
  readonly choose: <V extends LiveVersion>(live: readonly V[]) => V | undefined
}

/**
 * Chooses among the live ones of `versions`, and keeps the transaction from committing if that one is
 * cleared (unfinished-versions-are-never-read).
 *
 * @throws HF_PROJECTION_NOT_READY (effect none)
 */
export async function holdLiveVersion(
  { tenancy }: Service,
  tx: Transaction,
  { name, versions, choose }: Choice,
  access: Access,
): Promise<number> {
  // A business error discards the check below, and is stored. A command therefore needs the lock.
  const locks =
    access === 'read-write' ? versions.map((version) => preventClearing({ name, version })) : []
  const context = currentContext()
  const tenant = (tenancy && context?.principal?.tenant) ?? null
  const results = await tx.frameworkQueryAll([
    ...locks,
    { text: SELECT_LIVE, params: [name, versions, tenant] },
  ])
  // The statement determines the row type.
  const rows = (results.at(-1)?.rows ?? []) as readonly LiveRow[]
  const chosen = choose(rows)
  if (chosen === undefined) {
    throw new HoldfastError('HF_PROJECTION_NOT_READY', {
      detail: `the projection '${name}' ${rows.length === 0 ? 'is being built' : 'has not applied every event yet'}`,
      retryAfterMs: rows.length === 0 ? 1_000 : 250,
    })
  }
  if (chosen.isFailing || chosen.parkedMs !== null) context?.onStaleRead?.(behindMs(chosen))
  // This raises a conflict if a rebuild has begun since, and the transaction runs again
  // (unfinished-versions-are-never-read).
  tx.beforeCommit({ text: 'select hf.assert_projection($1)', params: [chosen.generation] })
  const held = heldByTransaction.get(tx) ?? new Set()
  heldByTransaction.set(tx, held.add(projectionLabel({ name, version: chosen.version })))
  return chosen.version
}

interface LiveRow extends LiveVersion {
  readonly generation: string
  readonly isFailing: boolean
}

/** Another tenant's parked stream can matter only if a table has no row-level security. */
const SEES_ONLY_TENANT = `$3::text is not null and not exists (select from unnest(tables) as listed where not (
  select relrowsecurity from pg_class where oid = to_regclass(concat('"', replace(listed, '.', '"."'), '"'))))`

// The lag of a single healthy asynchronous version would change nothing, so it is not measured.
const SELECT_LIVE = `
  select version, generation::text, is_inline as "isInline", attempts > 0 as "isFailing",
    case when is_inline or attempts > 0 or cardinality($2::int[]) > 1 then (
      select date_part('epoch', now() - min(recorded_at)) * 1000
      from hf.projection_backlog(p, 1, is_inline)) end as "lagMs",
    (select date_part('epoch', now() - case when ${SEES_ONLY_TENANT}
       then (select min(missing_since) from ${PARKED_STREAMS} and tenant = $3) else missing_since end) * 1000
     from ${PARKED_STREAMS} order by missing_since limit 1) as "parkedMs"
  from hf.projection p where name = $1 and version = any($2::int[]) and state = 'live'`
