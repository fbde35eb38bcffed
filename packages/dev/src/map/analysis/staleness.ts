/**
 * Computes how old the data in each query's response can be, from end to end.
 *
 * Ages add up along a chain of calls, because a cache may store what a replica returned. The stalest
 * chain counts. The time that requests take is not included.
 */
import {
  type ResolvedFreshness,
  formatDuration,
  isHistoryQuery,
  stalenessBoundMs,
  type System,
} from 'holdfast/internal'
import type { CallEdge } from '../graph.ts'
import type { CallGraph } from './call-graph.ts'

/** The age of the data in a response, in milliseconds. `Infinity` means that nothing bounds it. */
export interface Age {
  readonly normalMs: number
  /** The age while a callee fails, and caches return stale responses in its place. */
  readonly degradedMs: number
  /** The replicas and caches on the stalest chain, starting with the nearest. */
  readonly sources: readonly string[]
  /** The asynchronous projections that the response may come from. Their lag has no bound. */
  readonly projections: readonly string[]
  /** The followers that the response may come from. Their lag has no bound either. */
  readonly followers: readonly string[]
}

/** The declared level and the end-to-end staleness of one query. */
export interface Staleness extends Age {
  /** For example, `profiles.get`. */
  readonly name: string
  readonly service: string
  readonly freshness: ResolvedFreshness
  /** Those of `projections` whose name is a string in the handler's own source text. */
  readonly namedProjections: readonly string[]
}

/** The staleness of every query of the system's services, by name. */
export type StalenessByQuery = ReadonlyMap<string, Staleness>

/** A cache keeps an entry fresh for up to 10% longer than `maxAge`, to spread the refreshes. */
const JITTER_FACTOR = 1.1

const CURRENT: Age = { normalMs: 0, degradedMs: 0, sources: [], projections: [], followers: [] }

/** Computes the staleness of every query. Within a cycle, each call is followed at most once. */
export function computeStaleness(system: System, { handlers }: CallGraph): StalenessByQuery {
  const all = new Map(system.services.flatMap(listOwnStaleness).map((each) => [each.name, each]))
  for (const { name, calls } of handlers.toReversed()) {
    const own = all.get(name)
    if (own === undefined) continue
    const queries = calls.filter(({ edge }) => edge.kind === 'query')
    all.set(name, {
      ...own,
      ...stalest([own, ...queries.map(({ edge }) => ageThrough(edge, all))]),
    })
  }
  return all
}

/** Returns the age of a response as the caller of an edge receives it. */
export function ageThrough(edge: CallEdge, all: StalenessByQuery): Age {
  const callee = all.get(`${edge.target}.${edge.operation}`)
  const age = callee ?? CURRENT
  const { cache } = edge.resolved
  if (cache === undefined || callee?.freshness === 'linearizable') return age
  const freshMs = Math.round(cache.maxAgeMs * JITTER_FACTOR)
  const cachedMs = freshMs + cache.staleWhileRevalidateMs
  return {
    normalMs: age.normalMs + cachedMs,
    degradedMs: age.degradedMs + Math.max(cachedMs, freshMs + cache.staleIfErrorMs),
    sources: [`cache on ${edge.name} (${formatDuration(cachedMs)})`, ...age.sources],
    projections: age.projections,
    followers: age.followers,
  }
}

/** Returns true for a query that declares another level than the default, or can be stale. */
export function isNotable(query: Staleness): boolean {
  return query.freshness !== 'primary' || query.degradedMs > 0 || listReadModels(query).length > 0
}

/** Returns the lagging read models that a response may come from, such as `follower reports.sales`. */
export function listReadModels({ projections, followers }: Age): readonly string[] {
  return [
    ...projections.map((each) => `projection ${each}`),
    ...followers.map((each) => `follower ${each}`),
  ]
}

/** Describes an age: `up to 26 s stale, or 5.3 min while a callee fails`. */
export function formatAge({ normalMs, degradedMs }: Age): string {
  if (normalMs === Infinity) return 'no bound on staleness'
  if (degradedMs === 0) return 'current'
  const degraded =
    degradedMs > normalMs ? `, or ${formatDuration(degradedMs)} while a callee fails` : ''
  return `up to ${formatDuration(normalMs)} stale${degraded}`
}

type ServiceDeclaration = Pick<System['services'][number], 'name' | 'contract'> & {
  readonly shardBy?: unknown
  readonly projections?: readonly { readonly name: string; readonly mode: string }[]
  readonly followers?: readonly { readonly name: string }[]
  readonly handlers?: System['services'][number]['handlers']
}

/**
 * Declarations do not say which tables a query reads, so it may read any read model of its service.
 * Only a stream's history is known to read none.
 */
function listOwnStaleness({
  name: service,
  contract,
  shardBy,
  projections = [],
  followers = [],
  handlers = {},
}: ServiceDeclaration): Staleness[] {
  const lagging = projections.filter(({ mode }) => mode === 'async')
  const qualify = (all: readonly { readonly name: string }[]): string[] => [
    ...new Set(all.map(({ name }) => `${service}.${name}`)),
  ]
  return Object.values(contract['~contract'].operations).flatMap((operation) => {
    if (operation.kind !== 'query') return []
    const { freshness } = operation
    const readsPrimary =
      shardBy !== undefined || freshness === 'primary' || freshness === 'linearizable'
    const ms = readsPrimary ? 0 : (stalenessBoundMs(freshness) ?? Infinity)
    const bound = ms === Infinity ? '' : ` (${formatDuration(ms)})`
    const sources = readsPrimary ? [] : [`replica of ${service}${bound}`]
    const name = `${service}.${operation.name}`
    const own = { ...CURRENT, name, service, freshness, normalMs: ms, degradedMs: ms, sources }
    if (isHistoryQuery(operation)) return { ...own, namedProjections: [] }
    const strings = new Set(String(handlers[operation.name]?.run).split(/['"`]/))
    return {
      ...own,
      projections: qualify(lagging),
      followers: qualify(followers),
      namedProjections: qualify(lagging.filter((each) => strings.has(each.name))),
    }
  })
}

function stalest(ages: readonly Age[]): Age {
  const normalMs = Math.max(...ages.map((each) => each.normalMs))
  return {
    normalMs,
    degradedMs: Math.max(...ages.map((each) => each.degradedMs)),
    sources: ages.find((each) => each.normalMs === normalMs)?.sources ?? [],
    projections: [...new Set(ages.flatMap((each) => each.projections))],
    followers: [...new Set(ages.flatMap((each) => each.followers))],
  }
}
