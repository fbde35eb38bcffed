/**
 * Puts the observed numbers on the declared map, and judges the health of each edge.
 */
import {
  eventSeries,
  formatDuration,
  plural,
  type ServiceSnapshot,
  type Tally,
} from 'holdfast/internal'
import type { Health, LiveMap, MapEdge, Observed, SeriesPoint } from './api.ts'
import type { ConsoleContext } from './context.ts'
import { type DeclaredEdge, declaredMapOf } from './declared-map.ts'
import { listInstances } from './store/instances.ts'
import type { Storage } from './store/storage.ts'
import {
  floorTo,
  quantileMs,
  readTallies,
  stepFor,
  sumTallies,
  toObserved,
} from './store/tallies.ts'
import { findFailedTraceId } from './store/traces.ts'

/** Health follows recent traffic, so that the map reacts to a fault or a fix within seconds. */
const RECENT_MS = 10_000
const FAILING_ERROR_RATIO = 0.2
const DEGRADED_ERROR_RATIO = 0.01
const DEGRADED_RETRY_RATIO = 0.1
/** A call is slow if its median duration exceeds this share of its deadline. */
const SLOW_DEADLINE_RATIO = 0.5
const DEGRADED_LAG_MS = 5_000
const FAILING_LAG_MS = 60_000
const POINTS_MAX = 60

const HEALTH_ORDER: readonly Health[] = ['idle', 'healthy', 'degraded', 'failing']

/** Returns the map with the traffic of the last `windowMs`. */
export async function buildLiveMap(context: ConsoleContext, windowMs: number): Promise<LiveMap> {
  const { system, storage, fleet, faults, world } = context
  const snapshots = await fleet.snapshots()
  const declared = declaredMapOf(system)
  const nowMs = world.clock.wallMs()
  const observe = createObserver(storage, nowMs, windowMs)
  const observeRecent = createObserver(storage, nowMs, Math.min(windowMs, RECENT_MS))
  const edges = declared.edges.map((edge): MapEdge => {
    const observed = observe([edge.id])
    const state = { breaker: breakerOf(edge, snapshots), backlog: backlogOf(edge, snapshots) }
    const [health, healthReason = null] = judge(observeRecent([edge.id]) ?? observed, {
      ...edge,
      ...state,
    })
    const failedTraceId = findFailedTraceId(storage, edge.id, nowMs - windowMs)
    const fault = {
      canInjectFault: faults?.supports(edge.id) ?? false,
      fault: faults?.get(edge.id) ?? null,
    }
    return { ...edge, ...state, ...fault, observed, health, healthReason, failedTraceId }
  })
  const nodes = declared.nodes.map((node) => {
    const incoming = edges.filter(({ target }) => target === node.name)
    if (node.kind !== 'service') {
      const observed = observe(incoming.map(({ id }) => id))
      return { ...node, instances: null, health: worstOf(incoming), observed }
    }
    const all = fleet.instances.filter(({ services }) => services.includes(node.name))
    const up = all.filter(({ state }) => state === 'up').length
    const observed = observe([node.name])
    const reachability: Health = up === all.length ? 'idle' : up === 0 ? 'failing' : 'degraded'
    const [health] = judge(observeRecent([node.name]) ?? observed)
    const instances = { up, total: all.length }
    return { ...node, instances, observed, health: worstOf([{ health }, { health: reachability }]) }
  })
  const arrows = declared.arrows.map((arrow) => ({
    ...arrow,
    health: worstOf(edges.filter(({ id }) => arrow.edges.includes(id))),
    observed: observe(arrow.edges),
  }))
  return { ...declared, windowMs, nodes, arrows, edges }
}

/** Returns a function that summarizes the traffic of some series in a window. */
function createObserver(
  storage: Storage,
  nowMs: number,
  windowMs: number,
): (series: readonly string[]) => Observed | null {
  const stepMs = stepFor(windowMs)
  const sinceMs = floorTo(nowMs - windowMs, stepMs)
  const bySeries = Map.groupBy(readTallies(storage, stepMs, sinceMs), ({ series }) => series)
  // A rate covers only the part of the window since the system has been running.
  const first = listInstances(storage).find(({ lastSeenAtMs }) => lastSeenAtMs >= sinceMs)
  const periodMs = nowMs - Math.max(sinceMs, first?.startedAtMs ?? sinceMs)
  return (series) => {
    const rows = series.flatMap((name) => bySeries.get(name) ?? [])
    return toObserved(sumTallies(rows.map(({ tally }) => tally)), periodMs)
  }
}

function judge(
  observed: Observed | null,
  { breaker, backlog, declared }: Partial<MapEdge> = {},
): [Health, reason?: string] {
  const { errorRatio = 0, errors = 0, count = 0, retries = 0, codes = [], p50Ms } = observed ?? {}
  const { lagMs = 0, deadLetters = 0 } = backlog ?? {}
  const failed = `${errors} of ${count} failed, most often with ${codes[0]?.code}`
  const lag = `The oldest event has waited for ${formatDuration(lagMs)}`
  if (errorRatio >= FAILING_ERROR_RATIO) return ['failing', failed]
  if (breaker === 'open') return ['failing', 'The circuit breaker is open']
  if (deadLetters > 0) return ['failing', plural(deadLetters, 'dead letter')]
  if (lagMs >= FAILING_LAG_MS) return ['failing', lag]
  if (errorRatio >= DEGRADED_ERROR_RATIO) return ['degraded', failed]
  if (breaker === 'half-open') return ['degraded', 'The circuit breaker is half-open']
  if (lagMs >= DEGRADED_LAG_MS) return ['degraded', lag]
  if (retries > DEGRADED_RETRY_RATIO * count)
    return ['degraded', `${plural(retries, 'repeated attempt')} for ${count} completed`]
  if ((p50Ms ?? 0) > SLOW_DEADLINE_RATIO * (declared?.deadlineMs ?? Infinity))
    return ['degraded', 'The median call uses more than half of its deadline']
  return [observed === null ? 'idle' : 'healthy']
}

function worstOf(parts: readonly { readonly health: Health }[]): Health {
  return HEALTH_ORDER.findLast((each) => parts.some(({ health }) => health === each)) ?? 'idle'
}

function breakerOf(
  { id }: DeclaredEdge,
  snapshots: readonly ServiceSnapshot[],
): MapEdge['breaker'] {
  const all = snapshots.flatMap(({ breakers }) => breakers).filter(({ edge }) => edge === id)
  if (all.some(({ open }) => open > 0)) return 'open'
  if (all.some(({ halfOpen }) => halfOpen > 0)) return 'half-open'
  return all.length === 0 ? null : 'closed'
}

function backlogOf(
  { id }: DeclaredEdge,
  snapshots: readonly ServiceSnapshot[],
): MapEdge['backlog'] {
  const rows = databasesOf(snapshots)
    .flatMap(({ outbox }) => outbox)
    .filter(({ edge, event }) => eventSeries(edge, event) === id)
  if (rows.length === 0) return null
  return {
    lagMs: Math.max(...rows.map(({ lagMs }) => lagMs)),
    deadLetters: rows.reduce((sum, { deadLetters }) => sum + deadLetters, 0),
  }
}

/** Returns one measurement per service, because its instances share a database. */
export function databasesOf(
  snapshots: readonly ServiceSnapshot[],
): NonNullable<ServiceSnapshot['database']>[] {
  const entries = snapshots.flatMap(({ service, database }) =>
    database === undefined ? [] : [[service, database] as const],
  )
  return [...new Map(entries).values()]
}

/** Returns the traffic of one edge over time. */
export function buildSeries(
  { storage, world }: ConsoleContext,
  series: string,
  windowMs: number,
): SeriesPoint[] {
  const stepMs = stepFor(windowMs)
  const intervalMs = Math.ceil(windowMs / POINTS_MAX / stepMs) * stepMs
  const length = Math.ceil(windowMs / intervalMs)
  const firstMs = floorTo(world.clock.wallMs(), intervalMs) - (length - 1) * intervalMs
  const rows = readTallies(storage, stepMs, firstMs, { series })
  const byInterval = Map.groupBy(rows, ({ atMs }) => floorTo(atMs, intervalMs))
  return Array.from({ length }, (_, index) => {
    const atMs = firstMs + index * intervalMs
    const sum: Tally = sumTallies((byInterval.get(atMs) ?? []).map(({ tally }) => tally))
    return {
      atMs,
      count: sum['count'] ?? 0,
      errors: sum['errors'] ?? 0,
      p99Ms: quantileMs(sum, 0.99),
    }
  })
}
