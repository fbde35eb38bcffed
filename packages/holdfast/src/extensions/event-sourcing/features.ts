/**
 * Attaches streams, projections and followers to the core.
 */
import type { Feature } from '../../services/host/service-extension.ts'
import type { ServiceHooks } from '../../services/context/service-context.ts'
import { projectionLabel } from './declarations/projection.ts'
import { noStreamHooks } from './no-streams.ts'
import { IS_USED } from '../../serve/usage.ts'
import { createBackfillWorker } from './followers/backfill.ts'
import { FOLLOWER_HOOKS } from './followers/live.ts'
import { FOLLOWER_MIGRATIONS } from './followers/tables.ts'
import { measureFollowers, measureStreams } from './measure.ts'
import { createProjectionReader } from './projections/reader.ts'
import { createProjectionWorker } from './projections/worker.ts'
import { listProjections } from './projections/status.ts'
import { projectAppended } from './projections/inline.ts'
import { PROJECTION_MIGRATIONS } from './projections/tables.ts'
import { PROJECTION_OPERATIONS } from './projections/admin-operations.ts'
import { ProjectionGuard } from './projections/guard.ts'
import { FOLLOWER_DUE_WORK, PROJECTION_DUE_WORK } from './simulator-sql.ts'
import { bindStreamReader, bindStreamWriter } from './streams/access.ts'
import { reportSavepoints } from './streams/savepoints.ts'
import { STREAM_MIGRATIONS } from './streams/tables.ts'
import { STREAM_OPERATIONS } from './streams/admin-operations.ts'
import { Writer as StreamTransactionWriter } from './streams/writer.ts'

/** Adds `streams` and `projections`. Inline projections run after the streams have been closed. */
const STREAM_HOOKS: ServiceHooks = {
  openWriteScope(context, { tx, addEvents, track }) {
    const { service } = context
    const projections = createProjectionReader(service, tx, 'read-write')
    const writer = new StreamTransactionWriter(context, tx, addEvents)
    return {
      members: { streams: bindStreamWriter(writer, track), projections },
      wrapExecutor: (executor) => reportSavepoints(executor, writer),
      async close({ isDiscarded }) {
        await writer.close({ isDiscarded })
        if (service.projections.length > 0 && !isDiscarded)
          await projectAppended(context, tx, writer.appended)
      },
    }
  },
  openReadScope: (context, tx) => ({
    streams: bindStreamReader(context, tx),
    projections: createProjectionReader(context.service, tx, 'read-only'),
  }),
}

/** Event-sourced streams. */
export const streamsFeature: Feature = {
  name: 'streams',
  isUsedBy: IS_USED.streams,
  migrations: STREAM_MIGRATIONS,
  bucketTables: ['stream', 'stream_event', 'stream_snapshot'],
  gauges({ database }, report) {
    for (const { stream, longest } of database?.streams ?? [])
      report('streamLength', longest, { stream })
  },
  operations: STREAM_OPERATIONS,
  attach: (context) => ({
    hooks: context.service.streams.length === 0 ? noStreamHooks(context) : STREAM_HOOKS,
    measure: (timeoutMs) => measureStreams(context.database, context.service, timeoutMs),
  }),
}

/** Read models of a service's own streams. */
export const projectionsFeature: Feature = {
  name: 'projections',
  isUsedBy: IS_USED.projections,
  requires: [streamsFeature],
  migrations: PROJECTION_MIGRATIONS,
  bucketTables: ['projection_parked', 'projection_position'],
  shardTables: ['projection'],
  gauges({ database }, report) {
    for (const each of database?.projections ?? []) {
      if (each.status === 'undeclared') continue
      const labels = { projection: projectionLabel(each) }
      report('projectionLag', each.lagMs / 1_000, labels)
      report('projectionProgress', each.progress, labels)
      report('projectionFailing', Number(each.status === 'failing'), labels)
    }
  },
  dueWork: PROJECTION_DUE_WORK,
  operations: PROJECTION_OPERATIONS,
  attach(context) {
    const { service, database } = context
    if (service.projections.length === 0) return {}
    const guard = new ProjectionGuard(service)
    return {
      hooks: { guardExecutor: (...args) => guard.wrap(...args) },
      afterMigrations: () => guard.findIndirectReaders(database),
      createWorker: () => createProjectionWorker(context),
      measure: async (timeoutMs) => ({
        projections: await listProjections(service, database, timeoutMs),
      }),
    }
  },
}

/** Read models of other services' streams. */
export const followersFeature: Feature = {
  name: 'followers',
  isUsedBy: IS_USED.followers,
  migrations: FOLLOWER_MIGRATIONS,
  // A sharded service has no followers, so these remain from before it was sharded.
  shardTables: ['follower', 'follower_position'],
  gauges({ database }, report) {
    for (const { follower, isComplete } of database?.followers ?? [])
      report('backfilled', Number(isComplete), { follower })
  },
  dueWork: FOLLOWER_DUE_WORK,
  attach: ({ service, database }) =>
    service.followers.length === 0
      ? {}
      : {
          hooks: FOLLOWER_HOOKS,
          createServiceWorker: createBackfillWorker,
          measure: (timeoutMs) => measureFollowers(database, service, timeoutMs),
        },
}
