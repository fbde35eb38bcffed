/**
 * One job, workflow, schedule or subscription by its name: its state, its problems and its charts.
 */
import { useState } from 'preact/hooks'
import { useStatus } from '../api/status.ts'
import type { QueueCharts, QueueName, QueueOverview } from '../api/types.ts'
import { useQuery } from '../api/use-query.ts'
import { Loaded, Notice } from '../components/loaded.tsx'
import { useOverrides } from '../components/override-notes.tsx'
import { Card, Facts, Page } from '../components/page.tsx'
import { type Series, TimeChart } from '../components/time-chart.tsx'
import { Time } from '../components/values.tsx'
import { formatCount, formatDuration } from '../format.ts'
import { oneOf, pageUrl, useAddress } from '../router.ts'
import { BacklogTrend } from './overview/backlog.tsx'
import { listProblems, type Problem, ProblemList } from './overview/problems.tsx'
import { formatBounded, listUrl, parseName } from './overview/queue-name.tsx'
import { Workers } from './overview/workers.tsx'

const PERIODS = ['hour', 'day', 'week'] as const
const TARGET_SIGNS = { job: '#', workflow: ':', schedule: '@' }

/** The name and the period are in the address. */
export function QueuePage() {
  const { services } = useStatus()
  const { service = services[0] ?? '', name = '' } = useAddress().parameters
  const { kind } = parseName(name)
  if (kind === 'subscription') return <SubscriptionPage service={service} name={name} />
  return <JobQueuePage service={service} name={name} kind={kind} />
}

/** No statistics are stored for events, so it has no charts. */
function SubscriptionPage({ service, name }: QueueName) {
  const overview = useQuery('GET /api/overview', { service, name }, 5_000)
  return (
    <Page
      title={parseName(name).label}
      description="A subscription."
      parent={{ label: 'Overview', url: pageUrl('overview') }}
      actions={
        <a class="button" href={listUrl({ service, name })}>
          List the failing events
        </a>
      }
    >
      <Loaded query={overview}>
        {({ queues: [queue] }) => queue && <State queue={queue} target={name} />}
      </Loaded>
    </Page>
  )
}

function JobQueuePage({ service, name, kind }: QueueName & { kind: keyof typeof TARGET_SIGNS }) {
  const { parameters, urlWith } = useAddress()
  const { services } = useStatus()
  const period = oneOf(parameters['period'], PERIODS) ?? 'hour'
  const overview = useQuery('GET /api/overview', { service, name }, 5_000)
  const charts = useQuery('GET /api/charts', { service, name, period }, 5_000)
  const { noun, label } = parseName(name)
  const target = service + TARGET_SIGNS[kind] + label
  const actions = (
    <>
      <a class="button" href={listUrl({ service, name })}>
        List the {noun}s
      </a>
      <a class="button" href={pageUrl('overrides', { target })}>
        Pause or limit
      </a>
    </>
  )
  return (
    <Page
      title={label}
      description={`A ${kind}${services.length > 1 ? ` in ${service}` : ''}.`}
      parent={{ label: 'Overview', url: pageUrl('overview') }}
      actions={actions}
    >
      <Loaded query={overview}>
        {({ queues: [queue] }) => queue && <State queue={queue} target={target} />}
      </Loaded>
      <div class="row wraps">
        <div class="segments">
          {PERIODS.map((each) => (
            <a key={each} href={urlWith({ period: each })} aria-current={each === period}>
              Last {each}
            </a>
          ))}
        </div>
        {charts.data && (
          <span class="muted">
            Each bar is {formatDuration(charts.data.widthMs)}, and the last is incomplete. Dashed
            lines are deploys.
          </span>
        )}
      </div>
      <Loaded query={charts}>
        {(data) => <Charts charts={data} isWorkflow={kind === 'workflow'} />}
      </Loaded>
      {overview.data && <Workers {...overview.data} />}
    </Page>
  )
}

function State({ queue, target }: { queue: QueueOverview; target: string }) {
  const overrides = useOverrides('job')
    .filter((each) => each.target === target)
    .map(({ subject, limits, actor, reason }): Problem => ({
      tone: 'warn',
      text: `An override is in force on ${subject}: ${limits}`,
      detail: `${actor}: ${reason}`,
      url: pageUrl('overrides'),
    }))
  const problems = [...listProblems(queue), ...overrides]
  return (
    <Card>
      <div class="card-body">
        <Facts
          isInline
          facts={{
            Backlog: (
              <>
                {formatBounded(queue.backlog)} <BacklogTrend queue={queue} />
              </>
            ),
            'Longest wait': formatDuration(queue.ageMs || null),
            Running: formatBounded(queue.running),
            'Scheduled or waiting': formatBounded(queue.scheduled),
          }}
        />
      </div>
      {problems.length > 0 && <ProblemList problems={problems} hasNames={false} />}
    </Card>
  )
}

const percentiles = ({ points }: QueueCharts, key: 'wait' | 'duration'): Series[] => [
  { label: 'Median', tone: 'info', shape: 'line', values: points.map((each) => each[key].p50) },
  {
    label: '95th percentile',
    tone: 'warn',
    shape: 'line',
    values: points.map((each) => each[key].p95),
  },
]

function Charts({ charts, isWorkflow }: { charts: QueueCharts; isWorkflow: boolean }) {
  const { points, widthMs, deploys, cutAtMs } = charts
  const [selected, select] = useState<number>()
  const markers = deploys.map(({ atMs, release }) => ({ atMs, label: release ?? 'Start' }))
  const axis = {
    startMs: points[0]?.atMs ?? 0,
    widthMs,
    length: points.length,
    markers,
    selected,
    select,
  }
  const counts = { axis, format: formatCount, summary: 'Total' } as const
  const times = { axis, format: formatDuration, summary: 'Highest' } as const
  type Count = Exclude<keyof (typeof points)[number], 'wait' | 'duration'>
  const of = (
    key: Count,
    label: string,
    tone: Series['tone'],
    shape: Series['shape'] = 'bars',
  ): Series => ({
    label,
    tone,
    shape,
    values: points.map((each) => each[key]),
  })
  const rejected = isWorkflow ? [of('rejected', 'Rejected or canceled', 'neutral')] : []
  return (
    <>
      {cutAtMs !== null && (
        <Notice tone="warn">
          Too much has arrived to count it here. Some arrivals before <Time atMs={cutAtMs} /> are
          missing until a worker has counted them.
        </Notice>
      )}
      <TimeChart
        {...counts}
        title="Arrivals and completions"
        series={[
          of('completed', 'Completed', 'good'),
          ...rejected,
          of('arrived', 'Arrived', 'info', 'line'),
        ]}
      />
      <div class="card-grid">
        <TimeChart
          {...counts}
          title="Failures"
          series={[
            of('failed', 'Failed or parked', 'bad'),
            of('errors', 'Failed attempts', 'warn', 'line'),
          ]}
        />
        <TimeChart
          {...counts}
          title="Backlog"
          summary="Highest"
          series={[of('backlog', 'Ready to run', 'info')]}
        />
        <TimeChart {...times} title="Waiting time" series={percentiles(charts, 'wait')} />
        <TimeChart
          {...times}
          title={`Duration of ${isWorkflow ? 'a run' : 'an attempt'}`}
          series={percentiles(charts, 'duration')}
        />
      </div>
    </>
  )
}
