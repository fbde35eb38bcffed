/**
 * Attaches streams, projections and followers to a service.
 */
import type { ServiceExtension } from '../../services/host/service-extension.ts'
import type { ServiceHooks } from '../../services/context/service-context.ts'
import { projectionLabel } from './declarations/projection.ts'
import { noStreamHooks } from './no-streams.ts'
import { createBackfillWorker } from './followers/backfill.ts'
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
import { assertNoHiddenStreams } from './streams/hidden-streams.ts'
import { reportSavepoints } from './streams/savepoints.ts'
import { reportUnsharedSnapshots } from './streams/snapshot.ts'
import { STREAM_MIGRATIONS } from './streams/tables.ts'
import { STREAM_OPERATIONS } from './streams/admin-operations.ts'
import { Writer as StreamTransactionWriter } from './streams/writer.ts'
import { followerHooks } from './followers/live.ts'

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
export const streamsExtension: ServiceExtension = {
  name: 'streams',
  isUsedBy: ({ service }) => service.streams.length > 0,
  migrations: STREAM_MIGRATIONS,
  bucketTables: ['stream', 'stream_event', 'stream_snapshot'],
  gauges({ database }, report) {
    for (const { stream, longest } of database?.streams ?? [])
      report('streamLength', longest, { stream })
  },
  operations: STREAM_OPERATIONS,
  attach: (context) => ({
    hooks: context.service.streams.length === 0 ? noStreamHooks(context) : STREAM_HOOKS,
    async afterMigrations() {
      await assertNoHiddenStreams(context)
      reportUnsharedSnapshots(context)
    },
    measure: (timeoutMs) => measureStreams(context.database, context.service, timeoutMs),
  }),
}

/** Read models of a service's own streams. */
export const projectionsExtension: ServiceExtension = {
  name: 'projections',
  isUsedBy: ({ service }) => service.projections.length > 0,
  requires: [streamsExtension],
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
      hooks: { guardExecutor: (executor, tx, access) => guard.wrap(executor, tx, access) },
      afterMigrations: () => guard.findIndirectReaders(database),
      createLoop: () => createProjectionWorker(context),
      measure: async (timeoutMs) => ({
        projections: await listProjections(service, database, timeoutMs),
      }),
    }
  },
}

/** Read models of other services' streams. */
export const followersExtension: ServiceExtension = {
  name: 'followers',
  isUsedBy: ({ service }) => service.followers.length > 0,
  migrations: FOLLOWER_MIGRATIONS,
  // A sharded service has no followers, so these remain from before it was sharded.
  shardTables: ['follower', 'follower_position'],
  gauges({ database }, report) {
    for (const { follower, isComplete } of database?.followers ?? [])
      report('backfilled', Number(isComplete), { follower })
  },
  dueWork: FOLLOWER_DUE_WORK,
  attach: ({ service, database }, calls) =>
    service.followers.length === 0
      ? {}
      : {
          hooks: followerHooks(calls),
          createServiceLoop: createBackfillWorker,
          measure: (timeoutMs) => measureFollowers(database, service, timeoutMs),
        },
}
