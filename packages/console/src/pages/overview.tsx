/**
 * The first page. It says whether anything is wrong, and lists each name and the live workers.
 */
import { useStatus } from '../api/status.ts'
import type { Overview, QueueOverview } from '../api/types.ts'
import { useQuery } from '../api/use-query.ts'
import { EmptyState } from '../components/empty-state.tsx'
import { SearchFilter } from '../components/filters.tsx'
import { Icon } from '../components/icon.tsx'
import { Loaded } from '../components/loaded.tsx'
import { Card, Facts, Page } from '../components/page.tsx'
import { type Column, Table } from '../components/table.tsx'
import { Sparkline } from '../components/time-chart.tsx'
import { countOf, formatCount, formatDuration } from '../format.ts'
import { pageUrl, useAddress } from '../router.ts'
import { BacklogTrend, hasStatistics } from './overview/backlog.tsx'
import {
  type Problem,
  ProblemList,
  sortProblems,
  sortQueues,
  summarizeProblems,
} from './overview/problems.tsx'
import { formatBounded, QueueLabel } from './overview/queue-name.tsx'
import { Throughput } from './overview/throughput.tsx'
import { Workers } from './overview/workers.tsx'

const sum = (values: readonly number[]) => values.reduce((total, each) => total + each, 0)

/** A count of the last hour. */
const formatSum = (values: readonly number[]) =>
  values.length === 0 ? '–' : formatCount(sum(values))

const COLUMNS: readonly Column<QueueOverview>[] = [
  {
    title: 'Name',
    style: 'wrap',
    cell: (queue) => (
      <a class="row-link" href={pageUrl('queue', { service: queue.service, name: queue.name })}>
        <QueueLabel queue={queue} />
      </a>
    ),
  },
  {
    title: 'Last hour',
    width: 112,
    cell: ({ lastHour }) => <Sparkline good={lastHour.completed} bad={lastHour.failed} />,
  },
  {
    title: 'Completed, 1 h',
    width: 112,
    style: 'number',
    cell: ({ lastHour }) => formatSum(lastHour.completed),
  },
  {
    title: 'Failed or parked, 1 h',
    width: 148,
    style: 'number',
    cell: ({ lastHour: { failed } }) => (
      <span class={sum(failed) > 0 ? 'text-bad' : ''}>{formatSum(failed)}</span>
    ),
  },
  {
    title: 'Failed attempts, 1 h',
    width: 140,
    style: 'number',
    cell: ({ lastHour: { errors } }) => (
      <span class={sum(errors) > 0 ? 'text-warn' : ''}>{formatSum(errors)}</span>
    ),
  },
  {
    title: 'Running',
    width: 76,
    style: 'number',
    cell: ({ running }) => formatBounded(running),
  },
  {
    title: 'Longest wait',
    width: 104,
    style: 'number',
    cell: ({ ageMs }) => formatDuration(ageMs || null),
  },
  {
    title: 'Backlog',
    width: 136,
    style: 'wrap',
    cell: (queue) => (
      <span>
        {formatBounded(queue.backlog)} <BacklogTrend queue={queue} />
      </span>
    ),
  },
]

/** The filter of the names is in the address. */
export function OverviewPage() {
  const query = useQuery('GET /api/overview', {}, 5_000)
  const { filter = '' } = useAddress().parameters
  return (
    <Page title="Overview" description="What is wrong, and whether the work is keeping up.">
      <Loaded query={query}>
        {(overview) => (
          <>
            <Health overview={overview} isStale={query.error !== undefined} />
            <Throughput {...overview} />
            <Card
              title="Jobs, workflows and subscriptions"
              actions={<SearchFilter name="filter" label="Filter by name" />}
            >
              <Table
                label="Jobs, workflows and subscriptions"
                columns={COLUMNS}
                rows={sortQueues(overview.queues).filter(({ name }) =>
                  name.toLowerCase().includes(filter.toLowerCase()),
                )}
                rowKey={({ service, name }) => `${service} ${name}`}
                empty={
                  <EmptyState
                    icon="queue"
                    title={filter === '' ? 'No work yet' : 'No name matches'}
                  >
                    A job or a workflow appears here when a worker declares it, or when it is
                    enqueued.
                  </EmptyState>
                }
              />
            </Card>
            <Workers {...overview} />
          </>
        )}
      </Loaded>
    </Page>
  )
}

function useProblems({ queues, workers, unavailable }: Overview): Problem[] {
  const { counts } = useStatus()
  const general: Problem[] = []
  // Only the workers of jobs are listed.
  if (workers.length + unavailable.length === 0 && queues.some(hasStatistics))
    general.push({
      tone: 'warn',
      text: 'No worker is live',
      detail: 'New work waits until one starts.',
      url: pageUrl('jobs'),
    })
  if (counts.overrides > 0)
    general.push({
      tone: 'neutral',
      text: `${countOf(counts.overrides, 'override')} in force`,
      detail: 'Some work is paused or limited.',
      url: pageUrl('overrides'),
    })
  return sortProblems([...general, ...queues.flatMap(summarizeProblems)])
}

function Health({ overview, isStale }: { overview: Overview; isStale: boolean }) {
  const problems = useProblems(overview)
  const urgent = problems.filter(({ tone }) => tone !== 'neutral')
  const isUnknown = useStatus().services.length === 0 || isStale || overview.unavailable.length > 0
  const tone = urgent[0]?.tone ?? (isUnknown ? 'warn' : 'good')
  const calm = problems.length === 0 ? 'Nothing is wrong' : 'Nothing is urgent'
  return (
    <Card>
      <div class="health">
        <h2 class={`text-${tone}`} aria-live="polite">
          <Icon name={tone} />
          {urgent.length > 0
            ? countOf(urgent.length, 'problem')
            : isUnknown
              ? 'The state is not known'
              : calm}
        </h2>
        <Facts
          isInline
          facts={{
            'Live workers': formatCount(overview.workers.length),
          }}
        />
      </div>
      {problems.length > 0 && <ProblemList problems={problems} hasNames />}
    </Card>
  )
}
