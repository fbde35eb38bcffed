/**
 * Evaluates the service level objectives on the stored counts, now and in the past. The counts cover
 * all traffic, regardless of trace sampling.
 */
import type { Objective } from 'holdfast/internal'
import {
  burnRules,
  describeObjective,
  evaluateObjective,
  type ObjectiveSample,
} from '../slo/index.ts'
import type { Slo, TimelineEntry } from './api.ts'
import type { Sources } from './context.ts'
import { databasesOf } from './live-map.ts'
import { toEntry } from './store/entries.ts'
import { listInstances, type StoredInstance } from './store/instances.ts'
import type { Storage } from './store/storage.ts'
import { floorTo, HOUR_MS, MINUTE_MS, MINUTES_KEPT_MS } from './store/tallies.ts'

/** Returns the objectives of all services. */
export function objectivesOf({ system }: Pick<Sources, 'system'>): Objective[] {
  return system.services.flatMap(({ objectives }) => objectives)
}

/** Stores how many events are overdue. A stalled edge delivers nothing that could be counted. */
export async function measureOverdueEvents(sources: Sources): Promise<void> {
  const { fleet, storage, world } = sources
  if (!objectivesOf(sources).some(({ kind }) => kind === 'lag')) return
  const snapshots = await fleet.snapshots()
  const measured = databasesOf(snapshots).flatMap(({ outbox }) =>
    outbox.flatMap((row) => row.overdue ?? []),
  )
  const atMs = floorTo(world.clock.wallMs(), MINUTE_MS)
  for (const objective of objectivesOf(sources)) {
    if (objective.kind !== 'lag') continue
    if (!snapshots.some((each) => each.service === objective.producer && each.database)) continue
    const rows = measured.filter((each) => each.objective === objective.name)
    const events = rows.reduce((sum, each) => sum + each.events, 0)
    storage.run('insert or replace into overdue values (?, ?, ?)', objective.name, atMs, events)
  }
}

/** Returns the current state of each objective. */
export function listSlos(sources: Sources): Slo[] {
  const { storage, world } = sources
  const nowMs = world.clock.wallMs()
  const instances = listInstances(storage)
  return objectivesOf(sources).map((objective) => {
    const { name: id, service, target, windowMs: periodMs } = objective
    const counting = instances.filter(({ services }) => services.includes(counterOf(objective)))
    const samples = readSamples(
      storage,
      objective,
      nowMs,
      counting.map((each) => each.lastSeenAtMs),
    )
    const {
      state,
      good,
      bad,
      budgetRemaining = null,
      firing,
    } = evaluateObjective(objective, samples, nowMs)
    const alerts = burnRules(objective).map(({ alert, severity, longMs, shortMs, badRatio }) => {
      const sum = sumBetween(samples, nowMs - longMs, nowMs)
      return {
        severity,
        longWindowMs: longMs,
        shortWindowMs: shortMs,
        threshold: Number((badRatio / (1 - target)).toPrecision(3)),
        burnRate: sum.total === 0 ? null : sum.bad / sum.total / (1 - target),
        isFiring: firing.some((each) => each.alert === alert),
      }
    })
    const history = Array.from({ length: 60 }, (_, index) => {
      const atMs = floorTo(nowMs, MINUTE_MS) - (59 - index) * MINUTE_MS
      return { atMs, ...sumBetween(samples, atMs, atMs + MINUTE_MS) }
    })
    return {
      id,
      service,
      target,
      periodMs,
      total: good + bad,
      bad,
      budgetRemaining,
      alerts,
      history,
      subject: id.slice(0, id.lastIndexOf(':')),
      description: describeObjective(objective),
      coveredMs: coveredMs(counting, nowMs - periodMs),
      status: state === 'idle' ? 'no-data' : state,
    }
  })
}

/** Replays the alerts minute by minute, and returns an entry for each that started or cleared. */
export function replayAlerts(sources: Sources, sinceMs: number, untilMs: number): TimelineEntry[] {
  const nowMs = sources.world.clock.wallMs()
  const firstMs = floorTo(Math.max(sinceMs, nowMs - MINUTES_KEPT_MS), MINUTE_MS)
  return objectivesOf(sources).flatMap((objective) => {
    const samples = readSamples(sources.storage, objective, nowMs, [])
    const badAtMs = new Set(
      samples.filter((each) => each.bad + (each.overdue ?? 0) > 0).map(({ atMs }) => atMs),
    )
    const entries: TimelineEntry[] = []
    let previous: readonly string[] = []
    for (let minuteMs = firstMs; minuteMs < untilMs + MINUTE_MS; minuteMs += MINUTE_MS) {
      const atMs = Math.min(minuteMs, nowMs)
      // Evaluating every quiet minute of every objective would take seconds.
      if (minuteMs !== firstMs && previous.length === 0 && !badAtMs.has(atMs)) continue
      const { firing, burnRate = 0 } = evaluateObjective(objective, samples, atMs)
      const current = firing
        .map(({ alert }) => alert)
        .filter((each) => each !== 'HoldfastObjectiveNoData')
      const add = (severity: 'error' | 'info', alerts: readonly string[], what: string): void => {
        if (alerts.length === 0) return
        const message = `${alerts.join(', ')} ${what}`
        const time = Math.min(Math.max(atMs, sinceMs), untilMs)
        entries.push(
          toEntry({ atMs: time, kind: 'slo', severity, service: objective.service, message }),
        )
      }
      const verb = minuteMs === firstMs ? 'had already fired' : 'fired'
      const rate = `Over the last hour, the error budget burned ${burnRate.toFixed(1)} times as fast as it may.`
      const started = current.filter((each) => !previous.includes(each))
      const cleared = previous.filter((each) => !current.some((other) => other === each))
      add(
        'error',
        started,
        `${verb} for ${objective.name} (${describeObjective(objective)}). ${rate}`,
      )
      add('info', cleared, `cleared for ${objective.name}.`)
      previous = current
    }
    return entries
  })
}

/** The service whose instances count the events of an objective. */
function counterOf(objective: Objective): string {
  return objective.kind === 'lag' ? objective.producer : objective.service
}

/** Returns samples by hour and, for the last three days, by minute. Each is dated at its end. */
function readSamples(
  storage: Storage,
  { name, windowMs }: Objective,
  nowMs: number,
  seenAtMs: readonly number[],
): ObjectiveSample[] {
  const splitMs = floorTo(nowMs - MINUTES_KEPT_MS + HOUR_MS, HOUR_MS)
  const counts = storage.all<ObjectiveSample>(
    `select min(at + step, ?4) as atMs, count - errors as good, errors as bad from tally
     where step = ${HOUR_MS} and series = ?1 and at >= ?2 and at < ?3
     union all
     select min(at + step, ?4), count - errors, errors from tally
     where step = ${MINUTE_MS} and series = ?1 and at >= ?3`,
    `slo ${name}`,
    nowMs - windowMs,
    splitMs,
    nowMs,
  )
  const overdue = storage.all<ObjectiveSample>(
    `select min(at + ${MINUTE_MS}, ?) as atMs, 0 as good, 0 as bad, events as overdue from overdue where objective = ?`,
    nowMs,
    name,
  )
  // An instance that responded has been measured, even if it had no traffic.
  const seen = seenAtMs.map((atMs) => ({ atMs: Math.min(atMs, nowMs), good: 0, bad: 0 }))
  return [...counts, ...overdue, ...seen].toSorted((one, other) => one.atMs - other.atMs)
}

function sumBetween(
  samples: readonly ObjectiveSample[],
  afterMs: number,
  untilMs: number,
): { readonly total: number; readonly bad: number } {
  const sum = { total: 0, bad: 0 }
  for (const { atMs, good, bad } of samples) {
    if (atMs <= afterMs || atMs > untilMs) continue
    sum.total += good + bad
    sum.bad += bad
  }
  return sum
}

/** Returns how long at least one of the instances, which are in start order, has been read. */
function coveredMs(instances: readonly StoredInstance[], sinceMs: number): number {
  let [totalMs, untilMs] = [0, sinceMs]
  for (const { startedAtMs, lastSeenAtMs } of instances) {
    totalMs += Math.max(0, lastSeenAtMs - Math.max(untilMs, startedAtMs))
    untilMs = Math.max(untilMs, lastSeenAtMs)
  }
  return totalMs
}
