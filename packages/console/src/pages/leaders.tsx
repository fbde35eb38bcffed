/**
 * Background work: which instance leads what, and when each schedule runs.
 */
import { request } from '../api/client.ts'
import type { Leader, Schedule } from '../api/types.ts'
import { useQuery } from '../api/use-query.ts'
import { ConfirmButton } from '../components/action-button.tsx'
import { StatusBadge } from '../components/badge.tsx'
import { EmptyState } from '../components/empty-state.tsx'
import { Loaded } from '../components/loaded.tsx'
import { Card, Page } from '../components/page.tsx'
import { type Column, Table } from '../components/table.tsx'
import { RelativeTime, ServiceName } from '../components/values.tsx'
import { formatCount, formatDuration, NONE } from '../format.ts'

const LEADER_COLUMNS: readonly Column<Leader>[] = [
  { title: 'Lease', width: 120, cell: ({ state }) => <StatusBadge status={state} /> },
  { title: 'Leader', width: 150, cell: ({ name }) => <strong>{name}</strong> },
  { title: 'Service', width: 120, cell: ({ service }) => <ServiceName name={service} /> },
  {
    title: 'Holder',
    style: 'wrap',
    cell: ({ holder }) => <span class="mono">{holder ?? NONE}</span>,
  },
  { title: 'Fencing token', width: 116, style: 'number', cell: ({ token }) => token ?? NONE },
  { title: 'Rounds', width: 80, style: 'number', cell: ({ rounds }) => formatCount(rounds) },
  { title: 'Every', width: 64, style: 'number', cell: ({ everyMs }) => formatDuration(everyMs) },
  { title: 'TTL', width: 60, style: 'number', cell: ({ ttlMs }) => formatDuration(ttlMs) },
  {
    title: 'Changed',
    width: 100,
    style: 'number',
    cell: ({ changedAtMs }) => <RelativeTime atMs={changedAtMs} />,
  },
]

const SCHEDULE_COLUMNS: readonly Column<Schedule>[] = [
  { title: 'Status', width: 120, cell: ({ status }) => <StatusBadge status={status} /> },
  { title: 'Schedule', width: 150, cell: ({ name }) => <strong>{name}</strong> },
  { title: 'Service', width: 120, cell: ({ service }) => <ServiceName name={service} /> },
  { title: 'Cron', style: 'wrap', cell: (schedule) => <Cron schedule={schedule} /> },
  {
    title: 'Last run',
    width: 110,
    style: 'number',
    cell: ({ lastAtMs }) => <RelativeTime atMs={lastAtMs} />,
  },
  {
    title: 'Next run',
    width: 110,
    style: 'number',
    cell: ({ nextAtMs }) => <RelativeTime atMs={nextAtMs} />,
  },
  {
    title: 'Action',
    width: 124,
    style: 'number',
    cell: (schedule) => <Trigger schedule={schedule} />,
  },
]

const rowKey = ({ service, name }: Leader | Schedule) => `${service} ${name}`

/** Lists leaders and schedules. */
export function LeadersPage() {
  const leaders = useQuery('GET /api/leaders', {})
  const schedules = useQuery('GET /api/schedules', {})
  const noLeaders = (
    <EmptyState icon="clock" title="No leaders are declared">
      Use <code>leader()</code> for a loop that only one instance may run at a time.
    </EmptyState>
  )
  const noSchedules = (
    <EmptyState icon="clock" title="No schedules are declared">
      Use <code>schedule()</code> for work that runs at the times of a cron expression.
    </EmptyState>
  )
  return (
    <Page
      title="Leaders and schedules"
      description="Background work that runs on one instance at a time."
    >
      <Card title="Leaders">
        <Loaded query={leaders}>
          {(data) => (
            <Table
              label="Leaders"
              columns={LEADER_COLUMNS}
              rows={data.leaders}
              rowKey={rowKey}
              empty={noLeaders}
            />
          )}
        </Loaded>
      </Card>
      <Card title="Schedules">
        <Loaded query={schedules}>
          {(data) => (
            <Table
              label="Schedules"
              columns={SCHEDULE_COLUMNS}
              rows={data.schedules}
              rowKey={rowKey}
              empty={noSchedules}
            />
          )}
        </Loaded>
      </Card>
    </Page>
  )
}

function Cron({ schedule: { cron, timeZone, lastError } }: { schedule: Schedule }) {
  return (
    <>
      <code>{cron}</code> <span class="muted">{timeZone}</span>
      {lastError !== null && <p class="text-bad">{lastError}</p>}
    </>
  )
}

function Trigger({ schedule: { service, name, status } }: { schedule: Schedule }) {
  if (status === 'undeclared' || status === 'paused') return null
  return (
    <ConfirmButton
      label="Run now"
      title="Run the schedule"
      send={(reason) => request('POST /api/schedule/trigger', { service, name, reason })}
    >
      The schedule <code>{name}</code> of {service} runs once now.
    </ConfirmButton>
  )
}
