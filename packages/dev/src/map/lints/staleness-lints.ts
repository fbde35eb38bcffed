/**
 * Lints for caches, calls and read models that make a response staler than its query declares.
 */
import { formatDuration, stalenessBoundMs } from 'holdfast/internal'
import {
  ageThrough,
  formatAge,
  listReadModels,
  type Staleness,
  type StalenessByQuery,
} from '../analysis/staleness.ts'
import type { CallEdge, Graph } from '../graph.ts'
import type { Finding } from './finding.ts'

/** Returns the findings about declared consistency levels. */
export function lintStaleness(
  { calls, events }: Graph,
  staleness: StalenessByQuery,
): readonly Finding[] {
  return [
    ...calls.flatMap((edge) => lintCache(edge, staleness)),
    ...[...staleness.values()].flatMap(lintQuery),
    ...[...staleness.values()].flatMap(lintReadModels),
    ...[...staleness.values()].flatMap((query) => lintEventChains(query, events)),
  ]
}

/** A cache respects the position token, so it keeps read-your-writes, but no bound on age. */
function lintCache(edge: CallEdge, staleness: StalenessByQuery): Finding[] {
  const callee = staleness.get(`${edge.target}.${edge.operation}`)
  if (callee === undefined || edge.resolved.cache === undefined) return []
  const { name, freshness } = callee
  if (freshness === 'eventual' || freshness === 'read-your-writes') return []
  const finding = { code: 'cache-weakens-freshness', location: edge.name, path: [name] } as const
  if (freshness === 'linearizable') {
    const message = `${name} is linearizable, so this cache is never used`
    return [
      {
        ...finding,
        severity: 'note',
        message,
        fix: 'Remove the cache, or declare a weaker `freshness`.',
      },
    ]
  }
  return [
    {
      ...finding,
      // 'primary' is the default, so its owner may not have promised it deliberately.
      severity: freshness === 'primary' ? 'note' : 'warning',
      message: `${name} declares freshness '${freshness}', but through this cache a response is ${formatAge(ageThrough(edge, staleness))}`,
      fix: "Remove the cache, or declare the query as 'eventual' or 'read-your-writes' if its callers can accept that.",
    },
  ]
}

/**
 * These two levels promise that a write is visible at once, but a read model applies it later. It
 * is only a note unless the handler names the projection, because the query may read other tables.
 */
function lintReadModels(query: Staleness): Finding[] {
  const { name, freshness, namedProjections } = query
  const isAwaited = (follower: string): boolean =>
    freshness === 'read-your-writes' && follower.startsWith(`${query.service}.`)
  const followers = query.followers.filter((each) => !isAwaited(each))
  const readModels = listReadModels({ ...query, followers })
  if (readModels.length === 0) return []
  if (freshness !== 'read-your-writes' && freshness !== 'linearizable') return []
  const isNamed = namedProjections.length > 0
  const reason = isNamed
    ? `because it reads the asynchronous projection ${namedProjections.join(' and ')}`
    : `if it reads ${readModels.join(' or ')}`
  return [
    {
      code: 'read-model-weakens-freshness',
      severity: isNamed ? 'warning' : 'note',
      location: name,
      path: [name],
      message: `${name} declares freshness '${freshness}', but can miss the caller's own write ${reason}`,
      fix: "Read the stream or a projection with `mode: 'inline'` in the service that owns it, or declare the query as 'eventual'.",
    },
  ]
}

/** A query waits for the events of its caller's commands, but not for the events that those cause. */
function lintEventChains(
  { name, service, freshness }: Staleness,
  events: Graph['events'],
): Finding[] {
  if (freshness !== 'read-your-writes') return []
  const chained = events
    .filter(
      ({ source, target }) => target === service && events.some((each) => each.target === source),
    )
    .map(({ source, event }) => `${source}.${event}`)
  if (chained.length === 0) return []
  return [
    {
      code: 'read-model-weakens-freshness',
      severity: 'note',
      location: name,
      path: [name],
      message: `${name} declares freshness '${freshness}', but does not wait for ${chained.join(' or ')} if a subscription emits it`,
      fix: "Subscribe to the events that the caller's commands emit themselves.",
    },
  ]
}

function lintQuery(query: Staleness): Finding[] {
  const { name, freshness, normalMs, sources } = query
  const boundMs = freshness === 'linearizable' ? 0 : stalenessBoundMs(freshness)
  if (boundMs === undefined || normalMs <= boundMs) return []
  const age = normalMs === Infinity ? 'of any age' : `${formatDuration(normalMs)} old`
  return [
    {
      code: 'freshness-unsupported',
      severity: 'warning',
      location: name,
      path: [name],
      message: `${name} declares freshness '${freshness}', but its calls can return data that is ${age}: ${sources.join(' + ')}`,
      fix: 'Shorten the caches, call queries with a stricter `freshness`, or declare a weaker one here.',
    },
  ]
}
