/**
 * The GET routes of the console's API.
 */
import {
  edgeOperations,
  type Parameters,
  type System,
  PAGING,
  readPaging,
  RequestError,
  listEnforcedOverrides,
} from 'holdfast/internal'
import type { Status, TimelineKind } from './api.ts'
import { listLeaders } from './leaders.ts'
import type { ConsoleContext } from './context.ts'
import { listOperations } from './explorer.ts'
import { buildLiveMap, buildSeries, databasesOf } from './live-map.ts'
import { listSlos, measureOverdueEvents } from './objectives.ts'
import { type Handlers, isReadOnly } from './route.ts'
import { listShardedServices } from './shards.ts'
import { countUnknownOutcomes, listUnknownOutcomes } from './store/entries.ts'
import { countLogs, LOG_LEVELS, LOGS_MAX, searchLogs } from './store/logs.ts'
import { HOUR_MS, MINUTE_MS } from './store/tallies.ts'
import * as traces from './store/traces.ts'
import { listDifferences, listReconciliations, listReplicas, listStreams } from './stored-data.ts'
import { STREAM_ROUTES } from './stream-routes.ts'
import { buildTimeline, copyAudit } from './timeline.ts'
import { listUnusedPages } from './unused-pages.ts'

const TIMELINE_ENTRIES_MAX = 1_000
const TIMELINE_KINDS: readonly TimelineKind[] = [
  'deploy',
  'instance',
  'breaker',
  'leader',
  'slo',
  'errors',
  'dead-letter',
  'job',
  'workflow',
  'operator',
]

/** The handlers by route. */
export const READ_ROUTES: Handlers<'GET'> = {
  'GET /api/status': { parameters: [], run: describeStatus },
  'GET /api/map': {
    parameters: ['windowMs'],
    run: async (context, given) => buildLiveMap(context, readWindowMs(given, MINUTE_MS)),
  },
  'GET /api/series': {
    parameters: ['edge', 'windowMs'],
    run: (context, given) => ({
      points: buildSeries(context, given.text('edge'), readWindowMs(given, MINUTE_MS)),
    }),
  },
  'GET /api/traces': {
    parameters: [...PAGING, 'text', 'attribute', 'service', 'edge', 'status', 'minDurationMs'],
    run: ({ storage }, given) =>
      traces.searchTraces(storage, {
        ...readPaging(given),
        text: given.optionalText('text'),
        attribute: given.optionalText('attribute'),
        service: given.optionalText('service'),
        edge: given.optionalText('edge'),
        status: given.oneOf('status', ['ok', 'error']),
        minDurationMs: given.number('minDurationMs'),
      }),
  },
  'GET /api/trace': {
    parameters: ['traceId'],
    run: ({ storage, values }, given) => {
      const traceId = given.text('traceId')
      const summary = traces.findTrace(storage, traceId)
      if (summary === undefined)
        throw new RequestError(
          404,
          'The trace has not arrived yet, was not sampled, or has been deleted.',
        )
      return {
        ...summary,
        spans: traces.readSpans(storage, traceId),
        logs: searchLogs(storage, { traceId, limit: 500 }).items.toReversed(),
        linked: traces.findLinkedTraces(storage, traceId),
        values: values?.read(traceId) ?? {},
      }
    },
  },
  'GET /api/logs': {
    parameters: [...PAGING, 'text', 'level', 'service', 'traceId'],
    run: ({ storage }, given) =>
      searchLogs(storage, {
        ...readPaging(given),
        text: given.optionalText('text'),
        level: given.oneOf('level', LOG_LEVELS),
        service: given.optionalText('service'),
        traceId: given.optionalText('traceId'),
      }),
  },
  'GET /api/streams': { parameters: [], run: listStreams },
  ...STREAM_ROUTES,
  'GET /api/replicas': { parameters: [], run: listReplicas },
  'GET /api/reconciliations': { parameters: [], run: listReconciliations },
  'GET /api/differences': {
    parameters: ['service', 'name'],
    run: async (context, given) =>
      listDifferences(context, given.text('service'), given.text('name')),
  },
  'GET /api/shards': { parameters: [], run: listShardedServices },
  'GET /api/leaders': { parameters: [], run: listLeaders },
  'GET /api/slos': {
    parameters: [],
    run: async (context) => {
      await measureOverdueEvents(context)
      return { slos: listSlos(context) }
    },
  },
  'GET /api/unknown-outcomes': {
    parameters: PAGING,
    run: ({ storage, system }, given) =>
      listUnknownOutcomes(storage, readPaging(given), (edge) => adviseOn(system, edge)),
  },
  'GET /api/operations': {
    parameters: [],
    run: async (context) => ({ operations: await listOperations(context) }),
  },
  'GET /api/timeline': {
    parameters: ['windowMs', 'kind'],
    run: async (context, given) => {
      const kind = given.oneOf('kind', TIMELINE_KINDS)
      const sinceMs = context.world.clock.wallMs() - readWindowMs(given, 24 * HOUR_MS)
      await copyAudit(context, sinceMs)
      // The clock of an instance or a database can be ahead.
      const all = buildTimeline(context, sinceMs, context.world.clock.wallMs() + MINUTE_MS)
      const entries = all.filter((entry) => kind === undefined || entry.kind === kind)
      return { entries: entries.slice(-TIMELINE_ENTRIES_MAX).toReversed() }
    },
  },
}

function readWindowMs(given: Parameters, defaultMs: number): number {
  return given.number('windowMs', 1_000, 31 * 24 * HOUR_MS) ?? defaultMs
}

async function describeStatus(context: ConsoleContext): Promise<Status> {
  const { system, storage, fleet, faults, actor, publicOrigin, world } = context
  const snapshots = await fleet.snapshots()
  const databases = databasesOf(snapshots)
  const nowAtMs = world.clock.wallMs()
  return {
    actor,
    nowAtMs,
    publicOrigin,
    system: system.name,
    mode: faults === undefined ? 'attached' : 'dev',
    isReadOnly: isReadOnly(context),
    canReadPayloads: fleet.instances.every(({ canWrite }) => canWrite),
    services: system.services.map(({ name }) => name),
    unusedPages: listUnusedPages(system, snapshots),
    instances: fleet.instances.map((each) => each.describe()),
    storage: {
      spans: traces.countSpans(storage),
      maxSpans: traces.SPANS_MAX,
      logs: countLogs(storage),
      maxLogs: LOGS_MAX,
      oldestSpanAtMs: traces.oldestTraceAtMs(storage),
    },
    counts: {
      deadLetters: sum(databases.flatMap(({ outbox }) => outbox.map((each) => each.deadLetters))),
      firingAlerts: listSlos(context).filter(({ status }) => status === 'burning').length,
      unknownOutcomes: countUnknownOutcomes(storage, nowAtMs - HOUR_MS),
      faults: faults?.size ?? 0,
      overrides: listEnforcedOverrides(snapshots).length,
    },
  }
}

function sum(counts: readonly number[]): number {
  return counts.reduce((total, each) => total + each, 0)
}

function adviseOn({ services }: System, edge: string): string {
  const operation = services
    .flatMap(({ name, uses }) => uses.flatMap(edgeOperations).map((each) => ({ name, ...each })))
    .find((each) => `${each.name}>${each.target}.${each.operation.name}` === edge)?.operation
  if (operation?.kind === 'query') return 'A query changes nothing, so there is nothing to repair.'
  return operation?.idempotencyKey === undefined
    ? "The command may have taken effect, and repeating it could apply it twice. Check the callee's records first."
    : 'The command may have taken effect. Repeating it with the same idempotency key is safe, and a workflow does that by itself.'
}
