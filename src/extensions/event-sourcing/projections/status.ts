/**
 * Reports the progress of a service's projections, for the CLI, the metrics and the console.
 */
import type { Database } from '../../../core/db/database.ts'
import { type Projection, type ProjectionId, projectionLabel } from '../declarations/projection.ts'
import type { Service } from '../../../services/model/service.ts'
import type { ProjectionStatus } from '../declarations/projection-status.ts'
import { PARKED_STREAMS } from './parked-streams.ts'
import { behindMs, chooseVersion, type LiveVersion } from './reader.ts'

type Row = Omit<ProjectionStatus, 'mode' | 'status' | 'isServing' | 'lagMs'> &
  LiveVersion & { readonly state: 'clearing' | 'building' | 'live' }

const SELECT_STATUS = `
  select name, version, state, is_inline as "isInline", greatest(p.attempts, first_parked.attempts) as attempts,
    coalesce(p.last_error, first_parked.last_error) as "lastError", parked.streams as "parkedStreams",
    date_part('epoch', now() - first_parked.missing_since) * 1000 as "parkedMs",
    backlog.pending + parked.pending as pending, date_part('epoch', now() - backlog.oldest) * 1000 as "lagMs",
    case when state = 'live' then 1 when state = 'clearing' then 0 when applied_epoch >= 0 then 0.99
      else coalesce(0.99 * (next_seq - first_seq) / (last_seq - first_seq + 1), 0) end::float8 as progress
  from hf.projection p, lateral (select count(*)::int as pending, min(recorded_at) as oldest
    from hf.projection_backlog(p, 10000, is_inline)) as backlog,
    lateral (select count(*)::int as streams, coalesce(sum(last_version - s.version), 0)::int as pending from ${PARKED_STREAMS}) as parked
    left join lateral (select attempts, last_error, missing_since from ${PARKED_STREAMS} order by missing_since limit 1) as first_parked on true
  order by name, version limit 1000`

/** Returns the declared and the stored versions, by name and version. @throws HF_DB_* */
export async function listProjections(
  service: Service,
  database: Database,
  timeoutMs = 30_000,
): Promise<readonly ProjectionStatus[]> {
  const { rows } = await database.transaction({ timeoutMs, readOnly: true }, (tx) =>
    tx.query<Row>(SELECT_STATUS),
  )
  const declared = new Set(service.projections.map(projectionLabel))
  const live = rows.filter((row) => row.state === 'live' && declared.has(projectionLabel(row)))
  const stored = rows.map((row): ProjectionStatus => {
    const { state, isInline, lagMs: _lagMs, parkedMs: _parkedMs, ...shared } = row
    const own = row.attempts > 0 || row.parkedStreams > 0 ? 'failing' : state
    return Object.assign(shared, {
      mode: isInline ? 'inline' : 'async',
      status: declared.has(projectionLabel(row)) ? own : 'undeclared',
      isServing: chooseVersion(live.filter(({ name }) => name === row.name)) === row,
      lagMs: Math.round(behindMs(row)),
    } as const)
  })
  const labels = new Set(rows.map(projectionLabel))
  const added = service.projections.filter((each) => !labels.has(projectionLabel(each)))
  return [...stored, ...added.map(describeNew)].toSorted(byNameAndVersion)
}

/** Compares versions for sorting. */
export function byNameAndVersion(one: ProjectionId, other: ProjectionId): number {
  return one.name === other.name ? one.version - other.version : one.name < other.name ? -1 : 1
}

function describeNew({ name, version, mode }: Projection): ProjectionStatus {
  const counts = { progress: 0, pending: 0, lagMs: 0, attempts: 0, parkedStreams: 0 }
  return { name, version, mode, status: 'new', isServing: false, lastError: null, ...counts }
}
