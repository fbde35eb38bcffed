/**
 * The panel below the map while no edge is selected: totals, what needs attention, and lint findings.
 */
import { useFleetStatus } from '../../api/status.ts'
import type { LiveMap, MapEdge, MapFinding, Observed } from '../../api/types.ts'
import { useQuery } from '../../api/use-query.ts'
import { StatusIcon, toneOf } from '../../components/badge.tsx'
import { EmptyState } from '../../components/empty-state.tsx'
import { useOverrides } from '../../components/override-notes.tsx'
import { Card, Facts } from '../../components/page.tsx'
import { TextWithCode } from '../../components/values.tsx'
import { countOf, formatCount, formatEdge, formatRate } from '../../format.ts'
import { pageUrl, useAddress } from '../../router.ts'
import { listProblems, sortProblems } from '../overview/problems.tsx'
import { parseName } from '../overview/queue-name.tsx'
import { byUrgency } from './edges.ts'

function sum(edges: readonly MapEdge[], pick: (observed: Observed) => number): number {
  return edges.reduce((total, { observed }) => total + (observed ? pick(observed) : 0), 0)
}

/** The totals cover the map's time window. */
export function Overview({ map }: { map: LiveMap }) {
  const { edges, findings } = map
  const rateOf = (kind: MapEdge['kind']) =>
    formatRate(
      sum(
        edges.filter((edge) => edge.kind === kind),
        (each) => each.ratePerSecond,
      ),
    )
  const totals = {
    Requests: rateOf('request'),
    Calls: rateOf('call'),
    Events: rateOf('event'),
    Errors: formatCount(sum(edges, ({ errors }) => errors)),
    Retries: formatCount(sum(edges, ({ retries }) => retries)),
    Unknown: formatCount(sum(edges, ({ unknown }) => unknown)),
  }
  return (
    <div class="map-overview">
      <Card title="Traffic" class="totals">
        <Facts facts={totals} isInline />
      </Card>
      <Card title="Needs attention">
        <Problems map={map} />
      </Card>
      <Card title={`Findings (${findings.length})`}>
        <Findings findings={findings} />
      </Card>
    </div>
  )
}

/** Returns what the page Overview reports as wrong with jobs, runs and schedules. */
function useWorkProblems() {
  const { data, error } = useQuery('GET /api/overview', {}, 5_000)
  const problems = (data?.queues ?? []).flatMap((queue) =>
    listProblems(queue).map(({ tone, url, text }) => ({
      tone,
      url,
      text: `${queue.service} ${parseName(queue.name).label}: ${text}`,
    })),
  )
  if (error !== undefined || (data?.unavailable ?? []).length > 0)
    problems.push({
      tone: 'warn',
      url: pageUrl('overview'),
      text: 'Some jobs, runs and schedules could not be checked',
    })
  return sortProblems(problems)
    .filter(({ tone }) => tone !== 'neutral')
    .map(({ tone, url, text }) => ({ status: tone === 'bad' ? 'failed' : 'degraded', url, text }))
}

/** Returns what needs attention, apart from edges. */
function useOtherProblems(nodes: LiveMap['nodes']) {
  const { firingAlerts } = useFleetStatus().counts
  // Other overrides are drawn on their edges.
  const overrides = useOverrides('job')
  const work = useWorkProblems()
  return [
    ...nodes
      .filter(({ outage }) => outage !== null)
      .map(({ name, health, outage }) => ({
        status: health,
        url: pageUrl('logs', { service: name }),
        text: `${name}: ${outage}`,
      })),
    ...work,
    ...overrides.map(({ subject, limits }) => ({
      status: 'paused',
      url: pageUrl('overrides'),
      text: `${subject}: ${limits}`,
    })),
    ...(firingAlerts > 0
      ? [{ status: 'burning', url: pageUrl('slos'), text: countOf(firingAlerts, 'burning SLO') }]
      : []),
  ]
}

function Problems({ map: { nodes, edges } }: { map: LiveMap }) {
  const { urlWith } = useAddress()
  const unhealthy = byUrgency(edges).filter(({ health }) => /failing|degraded/.test(health))
  const others = useOtherProblems(nodes)
  if (unhealthy.length + others.length === 0) {
    const isIdle = edges.every(({ health }) => health === 'idle')
    return (
      <EmptyState
        icon={isIdle ? 'neutral' : 'good'}
        title={isIdle ? 'No traffic yet' : 'No edge is failing'}
      >
        {isIdle ? 'Send a request from the API explorer.' : 'Select an edge to see its details.'}
      </EmptyState>
    )
  }
  return (
    <ul class="list scrolls">
      {others.map(({ status, url, text }) => (
        <li key={text}>
          <StatusIcon status={status} />
          <div>
            <a class="row-link" href={url}>
              {text}
            </a>
          </div>
        </li>
      ))}
      {unhealthy.map(({ id, health, healthReason }) => (
        <li key={id}>
          <StatusIcon status={health} />{' '}
          <div>
            {' '}
            <a class="row-link" href={urlWith({ edge: id })}>
              {formatEdge(id)}
            </a>{' '}
            <span class={`text-${toneOf(health)}`}>is {health}</span>
            <p class="muted">{healthReason}</p>
          </div>
        </li>
      ))}
    </ul>
  )
}

function Findings({ findings }: { findings: readonly MapFinding[] }) {
  if (findings.length === 0) {
    return (
      <EmptyState icon="good" title="No findings">
        The declared deadlines, retries and objectives are consistent.
      </EmptyState>
    )
  }
  return (
    <ul class="list scrolls" tabIndex={0}>
      {findings.map(({ code, severity, location, message, fix }) => (
        <li key={`${code} ${location}`}>
          <StatusIcon status={severity} />
          <div>
            <strong>{location}</strong> <span class="mono muted">{code}</span>
            <p>
              <TextWithCode text={message} />
            </p>
            <p class="muted">
              <TextWithCode text={fix} />
            </p>
          </div>
        </li>
      ))}
    </ul>
  )
}
