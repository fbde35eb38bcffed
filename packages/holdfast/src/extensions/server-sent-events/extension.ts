/**
 * Attaches server-sent events to a service.
 */
import { BackgroundLoop } from '../../core/runtime/background/background-loop.ts'
import { combineWorkers } from '../../core/runtime/background/background-worker.ts'
import type { EventRoute } from '../../services/context/event-stream.ts'
import { runsBackground } from '../../services/context/role.ts'
import type { ServiceContext } from '../../services/context/service-context.ts'
import type { ServiceExtension } from '../../services/host/service-extension.ts'
import type { Service } from '../../services/model/service.ts'
import { CHANNEL_LOOKUP, channelEvents, type Page } from './channel-events.ts'
import { JOB_LOOKUP, jobEvents, type JobState } from './job-events.ts'
import { openPushScope } from './push.ts'
import { purge, PUSH_MIGRATIONS } from './tables.ts'
import { channelId } from './values.ts'
import { Watcher } from './watcher.ts'
import { type OutputPage, storeWatch, WORKFLOW_LOOKUP, workflowEvents } from './workflow-events.ts'

const PURGE_INTERVAL_MS = 600_000

/** The shards of a service share their watchers, so that a wait follows its bucket. */
const watchers = new WeakMap<
  object,
  { channels: Watcher<Page>; jobs: Watcher<JobState>; runs: Watcher<OutputPage> }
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
      runs: new Watcher<OutputPage>(WORKFLOW_LOOKUP),
    }
    watchers.set(host.shards ?? host, { channels, jobs, runs })
    const queries = routes.filter(({ kind }) => kind === 'query')
    const hasOutput = host.service.workflows.some(({ output }) => output !== undefined)
    return {
      hooks: {
        openWriteScope: (context, { tx }) =>
          openPushScope(context, tx, queries, (ids) => channels.notify(ids)),
        ...(hasOutput && { onRunOutput: (id) => runs.notify([id]) }),
        storeEventStream: storeWatch,
        openEventStream(context, request) {
          const { route, selection } = request
          if ('workflow' in selection) return workflowEvents(context, runs, selection, request)
          return 'job' in selection
            ? jobEvents(context, jobs, selection, request)
            : channelEvents(
                context,
                channels,
                channelId(context, route, selection.channel),
                request,
              )
        },
      },
      createLoop() {
        const loops = [channels.createLoop(host), jobs.createLoop(host)]
        if (hasOutput) loops.push(runs.createLoop(host))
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
