/**
 * Attaches server-sent events to a service.
 */
import { BackgroundLoop } from '../../core/runtime/background/background-loop.ts'
import { combineWorkers } from '../../core/runtime/background/background-worker.ts'
import type { EventRoute, EventStreamRequest } from '../../services/context/event-stream.ts'
import { runsBackground } from '../../services/context/role.ts'
import type { ServiceContext } from '../../services/context/service-context.ts'
import type { ServiceExtension } from '../../services/host/service-extension.ts'
import type { Service } from '../../services/model/service.ts'
import { CHANNEL_LOOKUP, channelEvents, type Page } from './channel-events.ts'
import { JOB_LOOKUP, type JobState } from '../../core/watch/job-changes.ts'
import { ChangeFeed } from '../../core/jobs/change-feed.ts'
import { jobEvents } from './job-events.ts'
import { openPushScope } from './push.ts'
import { purge, PUSH_MIGRATIONS } from './tables.ts'
import { channelId } from './values.ts'
import { type FoundRow, type WatchedDatabase, Watcher } from '../../core/watch/watcher.ts'
import { storeWatch, workflowEvents } from './workflow-events.ts'
import { RUN_LOOKUP, type RunPage } from '../../core/watch/run-changes.ts'
import { withHeartbeats } from '../../core/watch/server-sent-events.ts'
import { queryByIndex } from '../../core/db/planner-settings.ts'
import { whenVisible } from '../../core/db/distribution.ts'

const PURGE_INTERVAL_MS = 600_000
const IDLE_MS = 3_600_000

/** The shards of a service share their watchers, so that a wait follows its bucket. */
const watchers = new WeakMap<
  object,
  { channels: Watcher<Page>; jobs: Watcher<JobState>; runs: Watcher<RunPage> }
>()

/** Server-sent events. */
export const serverSentEventsExtension: ServiceExtension = {
  name: 'push',
  isUsedBy: ({ service }) => eventRoutesOf(service).length > 0,
  migrations: PUSH_MIGRATIONS,
  bucketTables: ['pushed_event'],
  attach(host) {
    const routes = eventRoutesOf(host.service)
    if (routes.length === 0) return {}
    const { channels, jobs, runs } = watchers.get(host.shards ?? host) ?? {
      channels: new Watcher<Page>(CHANNEL_LOOKUP),
      jobs: new Watcher<JobState>(JOB_LOOKUP),
      runs: new Watcher<RunPage>(RUN_LOOKUP),
    }
    watchers.set(host.shards ?? host, { channels, jobs, runs })
    const queries = routes.filter(({ kind }) => kind === 'query')
    const hasOutput = host.service.workflows.some(({ output }) => output !== undefined)
    const openTexts = (context: ServiceContext, request: EventStreamRequest) => {
      const { route, selection } = request
      if ('workflow' in selection) return workflowEvents(context, runs, selection, request)
      if ('job' in selection) return jobEvents(context, jobs, selection, request)
      return channelEvents(context, channels, channelId(context, route, selection.channel), request)
    }
    return {
      hooks: {
        openWriteScope: (context, { tx }) =>
          openPushScope(context, tx, queries, (ids) => channels.notify(ids)),
        ...(hasOutput && { onRunOutput: (id) => runs.notify([id]) }),
        storeEventStream: storeWatch,
        async *openEventStream(context, request) {
          for await (const text of withHeartbeats(openTexts(context, request), context.world))
            yield Buffer.from(text)
        },
      },
      createLoop() {
        const feed = new ChangeFeed(host)
        const loops = [createWatchLoop(host, channels, feed), createWatchLoop(host, jobs, feed)]
        if (hasOutput) loops.push(createWatchLoop(host, runs, feed))
        if (runsBackground(host.role)) loops.push(createPurgeLoop(host))
        return { ...combineWorkers(loops), startsInEveryRole: true }
      },
    }
  },
}

function eventRoutesOf({ contract }: Service): readonly (EventRoute & { readonly kind: string })[] {
  return Object.values(contract['~contract'].operations).flatMap((each) =>
    each.kind !== 'event' && each.streaming?.kind === 'events' ? each : [],
  )
}

/** Creates the loop that polls one database. */
function createWatchLoop<Result>(
  context: ServiceContext,
  watcher: Watcher<Result>,
  feed: ChangeFeed,
): BackgroundLoop {
  const { database, shards, shard, world } = context
  const watched: WatchedDatabase = {
    clock: world.clock,
    async query(statement) {
      const read = queryByIndex<FoundRow>(database, statement)
      return (await whenVisible(database, read, ({ rows }) => rows.length > 0)).rows
    },
    findFeed: () => feed,
    hasBucket: (bucket) => (shards?.routeOf(bucket) ?? shard) === shard,
    onMisrouted: () => void shards?.refresh(),
  }
  const step = watcher.createStep(watched, () => loop.wake())
  const loop: BackgroundLoop = new BackgroundLoop(context, {
    name: 'server-sent events',
    async step() {
      const delayMs = await step()
      if (delayMs === 0) return 0
      const { pauseMs } = watcher
      await loop.pause(pauseMs)
      return watcher.isIdle ? IDLE_MS : Math.max(1, delayMs - pauseMs)
    },
  })
  return loop
}

function createPurgeLoop(context: ServiceContext): BackgroundLoop {
  let fromMs: number | undefined
  return new BackgroundLoop(context, {
    name: 'server-sent event cleanup',
    async step() {
      fromMs = await purge(context.database, fromMs ?? -Infinity)
      return fromMs === undefined ? PURGE_INTERVAL_MS : 0
    },
  })
}
