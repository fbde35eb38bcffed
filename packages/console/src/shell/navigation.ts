/**
 * The list of pages. To add a page, write its component in `pages/` and add it here.
 */
import type { FunctionComponent } from 'preact'
import { hasFleet } from '../api/status.ts'
import type { ConsoleStatus, Status } from '../api/types.ts'
import type { IconName } from '../components/icon.tsx'
import { ActivityPage } from '../pages/activity.tsx'
import { AuditPage } from '../pages/audit.tsx'
import { ConsistencyPage } from '../pages/consistency.tsx'
import { DeadLettersPage } from '../pages/dead-letters.tsx'
import { ErrorsPage } from '../pages/errors.tsx'
import { OverviewPage } from '../pages/overview.tsx'
import { QueuePage } from '../pages/queue.tsx'
import { ExplorerPage } from '../pages/explorer.tsx'
import { InstancesPage } from '../pages/instances.tsx'
import { JobPage } from '../pages/job.tsx'
import { JobsPage } from '../pages/jobs.tsx'
import { LeadersPage } from '../pages/leaders.tsx'
import { LogsPage } from '../pages/logs.tsx'
import { MapPage } from '../pages/map.tsx'
import { WorkflowPage } from '../pages/workflow.tsx'
import { WorkflowsPage } from '../pages/workflows.tsx'
import { SchedulesPage } from '../pages/schedules.tsx'
import { SearchPage } from '../pages/search.tsx'
import { ShardsPage } from '../pages/shards.tsx'
import { SlosPage } from '../pages/slos.tsx'
import { StreamPage } from '../pages/stream.tsx'
import { StreamsPage } from '../pages/streams.tsx'
import { TracePage } from '../pages/trace.tsx'
import { TracesPage } from '../pages/traces.tsx'
import { UnknownOutcomesPage } from '../pages/unknown-outcomes.tsx'
import { OverridesPage } from '../pages/overrides.tsx'

/** One link in the sidebar. */
export interface NavigationItem {
  readonly page: string
  readonly label: string
  readonly icon: IconName
  /** Pressing `g` and then this key opens the page. */
  readonly key: string
  /** While this count is above 0, the page is listed even if the system does not use its feature. */
  readonly count?: keyof Status['counts']
  /** The page that shows one item of this page. */
  readonly detail?: string
}

/** The component of each page, by its name in the address. */
export const PAGES: ReadonlyMap<string, FunctionComponent> = new Map([
  ['overview', OverviewPage],
  ['queue', QueuePage],
  ['errors', ErrorsPage],
  ['map', MapPage],
  ['traces', TracesPage],
  ['trace', TracePage],
  ['logs', LogsPage],
  ['slos', SlosPage],
  ['activity', ActivityPage],
  ['streams', StreamsPage],
  ['stream', StreamPage],
  ['consistency', ConsistencyPage],
  ['overrides', OverridesPage],
  ['jobs', JobsPage],
  ['job', JobPage],
  ['schedules', SchedulesPage],
  ['search', SearchPage],
  ['workflows', WorkflowsPage],
  ['workflow', WorkflowPage],
  ['dead-letters', DeadLettersPage],
  ['unknown-outcomes', UnknownOutcomesPage],
  ['leaders', LeadersPage],
  ['shards', ShardsPage],
  ['explorer', ExplorerPage],
  ['instances', InstancesPage],
  ['audit', AuditPage],
])

/** The sidebar's links, by section. */
export const SECTIONS: Readonly<Record<string, readonly NavigationItem[]>> = {
  Observe: [
    { page: 'overview', label: 'Overview', icon: 'pulse', key: 'b', detail: 'queue' },
    { page: 'errors', label: 'Errors', icon: 'warn', key: 'x' },
    { page: 'map', label: 'Map', icon: 'map', key: 'm' },
    { page: 'traces', label: 'Traces', icon: 'traces', key: 't', detail: 'trace' },
    { page: 'logs', label: 'Logs', icon: 'logs', key: 'l' },
    { page: 'slos', label: 'SLOs', icon: 'target', key: 'o', count: 'firingAlerts' },
    { page: 'activity', label: 'Activity', icon: 'pulse', key: 'v' },
  ],
  Operate: [
    { page: 'jobs', label: 'Jobs', icon: 'queue', key: 'q', detail: 'job' },
    {
      page: 'workflows',
      label: 'Workflows',
      icon: 'workflow',
      key: 's',
      detail: 'workflow',
    },
    { page: 'schedules', label: 'Schedules', icon: 'clock', key: 'c' },
    { page: 'dead-letters', label: 'Dead letters', icon: 'mail', key: 'd', count: 'deadLetters' },
    { page: 'overrides', label: 'Overrides', icon: 'pause', key: 'w', count: 'overrides' },
    {
      page: 'unknown-outcomes',
      label: 'Unknown outcomes',
      icon: 'question',
      key: 'u',
      count: 'unknownOutcomes',
    },
    { page: 'leaders', label: 'Leaders', icon: 'lock', key: 'n' },
    { page: 'streams', label: 'Streams & projections', icon: 'layers', key: 'p', detail: 'stream' },
    { page: 'consistency', label: 'Replicas & drift', icon: 'copy', key: 'r' },
  ],
  System: [
    { page: 'explorer', label: 'API explorer', icon: 'code', key: 'e' },
    { page: 'shards', label: 'Shards', icon: 'grid', key: 'h' },
    { page: 'instances', label: 'Instances', icon: 'server', key: 'i' },
    { page: 'audit', label: 'Audit log', icon: 'shield', key: 'a' },
  ],
}

/** The pages whose data comes from the admin ports of the instances. */
const FLEET_PAGES: ReadonlySet<string> = new Set([
  'map',
  'traces',
  'trace',
  'logs',
  'slos',
  'activity',
  'streams',
  'stream',
  'consistency',
  'unknown-outcomes',
  'leaders',
  'shards',
  'explorer',
  'instances',
])

/** False if this console has no data for the page. */
export function isAvailable(page: string, status: ConsoleStatus): boolean {
  return hasFleet(status) || !FLEET_PAGES.has(page)
}

/** Returns the number of things on an item's page that need attention. */
function countFor({ count }: NavigationItem, status: ConsoleStatus): number {
  const counts: Partial<Status['counts']> = status.counts
  return count === undefined ? 0 : (counts[count] ?? 0)
}

/** The page of an unused feature is listed only while something on it needs attention. */
export function isListed(item: NavigationItem, status: ConsoleStatus): boolean {
  return (
    isAvailable(item.page, status) &&
    (!status.unusedPages.includes(item.page) || countFor(item, status) > 0)
  )
}

/** Returns the page of an address that names none: the map of several services, or else the first in the sidebar. */
export function findHomePage(status: ConsoleStatus): string {
  if (hasFleet(status) && status.services.length > 1) return 'map'
  return (
    Object.values(SECTIONS)
      .flat()
      .find((item) => isListed(item, status))?.page ?? 'audit'
  )
}
