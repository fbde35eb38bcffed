/**
 * Converts snapshots of services to gauges.
 *
 * Invariant G1: a value that could not be measured is left out. Reporting 0 would look healthy.
 */
import {
  projectionLabel,
  type ProjectionStatus,
  type ReconciliationStatus,
  type System,
} from '../../model/index.ts'
import type { GaugeKey, Labels } from './definitions.ts'
import { declaredLeases, leaseLabel } from './series.ts'
import { type DatabaseSnapshot, JOB_STATES, type ServiceSnapshot } from './snapshot.ts'

/** The current value of one series of a gauge. */
export interface GaugeValue {
  readonly metric: GaugeKey
  readonly labels: Labels
  readonly value: number
}

type Report = (metric: GaugeKey, value: number, labels?: Labels) => void

/** Returns the gauges of the services in `snapshots`. */
export function readGauges(
  system: System,
  snapshots: readonly ServiceSnapshot[],
): readonly GaugeValue[] {
  const values: GaugeValue[] = []
  for (const snapshot of snapshots) {
    const shared = { system: system.name, service: snapshot.service }
    const report: Report = (metric, value, labels) =>
      void values.push({ metric, value, labels: { ...shared, ...labels } })
    reportInstance(system, snapshot, report)
    if (snapshot.database !== undefined) reportDatabase(snapshot.database, report)
    for (const each of snapshot.database?.reconciliations ?? []) reportDrift(each, report)
    for (const each of snapshot.database?.projections ?? []) reportProjection(each, report)
    for (const { stream, longest } of snapshot.database?.streams ?? [])
      report('streamLength', longest, { stream })
    for (const { follower, isComplete } of snapshot.database?.followers ?? [])
      report('backfilled', Number(isComplete), { follower })
    for (const { edge, topic, lag, stoppedPartitions } of snapshot.database?.topics ?? []) {
      report('kafkaLag', lag, { edge, topic })
      report('kafkaStopped', stoppedPartitions, { edge, topic })
    }
    reportShards(snapshot, report)
  }
  return values
}

function reportInstance(system: System, snapshot: ServiceSnapshot, report: Report): void {
  const { pool, heldLeases } = snapshot
  report('ready', Number(snapshot.phase === 'ready'))
  report('inFlight', snapshot.inFlight)
  report('overrides', snapshot.overrides?.length ?? 0)
  report('databaseUp', Number(snapshot.database !== undefined))
  for (const { name, database } of snapshot.shards ?? [])
    report('shardUp', Number(database !== undefined), { shard: name })
  for (const { edge, closed, open, halfOpen } of snapshot.breakers) {
    report('breakers', closed, { edge, state: 'closed' })
    report('breakers', open, { edge, state: 'open' })
    report('breakers', halfOpen, { edge, state: 'half-open' })
  }
  if (pool !== undefined) {
    report('poolUsed', pool.used)
    report('poolMax', pool.max)
    report('poolWaiting', pool.waiting)
  }
  for (const { name: replica, state, lagMs } of snapshot.replicas ?? []) {
    report('replicaUp', Number(state === 'ready'), { replica })
    if (lagMs !== undefined) report('replicaLag', lagMs / 1_000, { replica })
  }
  const service = system.services.find(({ name }) => name === snapshot.service)
  for (const lease of service === undefined ? [] : declaredLeases(system, service))
    report('leasesHeld', heldLeases.filter((held) => leaseLabel(held) === lease).length, { lease })
}

function reportShards({ shards = [] }: ServiceSnapshot, report: Report): void {
  const directory = shards[0]?.database?.directory
  const buckets = new Map(Object.entries(directory?.buckets ?? {}))
  for (const { name: shard, load } of shards) {
    report('shardRate', load.operationsPerSecond, { shard })
    report('shardConcurrency', load.concurrency, { shard })
    if (directory !== undefined) report('shardBuckets', buckets.get(shard) ?? 0, { shard })
  }
  for (const [state, count] of Object.entries(directory?.moves ?? {}))
    report('shardMoves', count, { state })
}

function reportDatabase({ outbox, sagas, jobs = [] }: DatabaseSnapshot, report: Report): void {
  for (const { edge, event, pending, lagMs, deadLetters, overdue } of outbox) {
    report('pending', pending, { edge, event })
    report('outboxLag', lagMs / 1_000, { edge, event })
    report('deadLetters', deadLetters, { edge, event })
    if (overdue !== undefined) report('overdue', overdue.events, { objective: overdue.objective })
  }
  for (const { job, ageMs, ...counts } of jobs) {
    report('queueAge', ageMs / 1_000, { job })
    for (const state of JOB_STATES) report('jobs', counts[state], { job, state })
  }
  for (const counts of sagas) {
    for (const state of ['running', 'compensating', 'stuck'] as const)
      report('sagas', counts[state], { saga: counts.saga, state })
  }
}

function reportDrift(status: ReconciliationStatus, report: Report): void {
  const { name: reconciliation, ageMs } = status
  if (ageMs === null) return
  report('reconciliationAge', ageMs / 1_000, { reconciliation })
  for (const state of ['repaired', 'unrepaired'] as const)
    report('drift', status[state], { reconciliation, state })
}

function reportProjection(status: ProjectionStatus, report: Report): void {
  if (status.status === 'undeclared') return
  const labels = { projection: projectionLabel(status) }
  report('projectionLag', status.lagMs / 1_000, labels)
  report('projectionProgress', status.progress, labels)
  report('projectionFailing', Number(status.status === 'failing'), labels)
}
