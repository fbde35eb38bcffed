/**
 * What an operator can do with schedules: list, pause, run and backfill them. The results are JSON
 * data, with times in ISO 8601.
 */
import { auditStatement, type Database, type Operator } from '../../db/index.ts'
import { HoldfastError } from '../../base/errors/index.ts'
import type { Schedule, Service } from '../../model/index.ts'
import { CronSlots } from '../../base/time/index.ts'
import { formatTimestamp } from '../../base/world/index.ts'
import { changeSchedule, readSchedules, type Stored } from './store.ts'
import { isInEffect, isRunning, requestRun, startBackfill } from './transitions.ts'

/** A schedule that is declared, stored, or both. */
export interface ScheduleStatus {
  readonly service: string
  readonly name: string
  /**
   * `new`: no instance has started with it. `overdue`: it was due over a minute ago and no instance
   * has started it. `undeclared`: it is stored, but this release does not declare it.
   */
  readonly status: 'new' | 'waiting' | 'running' | 'paused' | 'failing' | 'overdue' | 'undeclared'
  /** The expression in effect. */
  readonly cron: string
  readonly timeZone: string
  /** The expression of this release, if it is not the one in effect. */
  readonly declared: { readonly cron: string; readonly timeZone: string } | null
  /** The slot that runs next, or is running or failing. */
  readonly slot: string | null
  /** The time of the next attempt. During a run, the time at which another instance takes over. */
  readonly nextAt: string | null
  readonly attempts: number
  /** The most recent slot that committed. */
  readonly lastSlot: string | null
  readonly lastError: string | null
}

/** The result of requesting a run. */
export interface Trigger {
  /**
   * `added`: an extra slot is due now. `pending`: a slot was already due or failing, and runs now.
   * `running`: a run is in progress, and nothing was changed.
   */
  readonly outcome: 'added' | 'pending' | 'running'
  readonly slot: string
}

const OVERDUE_MS = 60_000

/** Longer than a run with the default timeout, which locks the row. */
const PAUSE_TIMEOUT_MS = 45_000

/** Lists the schedules of a service by name. */
export async function listSchedules(
  service: Service,
  database: Database,
): Promise<readonly ScheduleStatus[]> {
  const all = await readSchedules(database)
  const unstored = service.schedules
    .filter(({ name }) => !all.some(({ state }) => state.name === name))
    .map(({ name, cron, timeZone }): ScheduleStatus => ({
      service: service.name,
      name,
      status: 'new',
      cron,
      timeZone,
      declared: null,
      slot: null,
      nextAt: null,
      attempts: 0,
      lastSlot: null,
      lastError: null,
    }))
  return [...all.map((each) => describeStored(service, each)), ...unstored].toSorted((a, b) =>
    a.name < b.name ? -1 : 1,
  )
}

/**
 * Requests one run of a schedule, and records who did. A running instance starts it within about a
 * second.
 *
 * @throws HF_USAGE (effect none) if no instance has ever started with the schedule, or it is paused.
 */
export async function triggerSchedule(
  database: Database,
  name: string,
  operator: Operator = { actor: 'unknown' },
): Promise<Trigger> {
  await assertNotPaused(database, name)
  const changed = await changeSchedule(
    database,
    name,
    ({ state, nowMs }) => (isRunning(state, nowMs) ? undefined : requestRun(state, nowMs)),
    auditStatement(operator, { kind: 'schedule', name, action: 'run' }),
  )
  if (changed !== undefined) {
    const { previous, state } = changed
    const outcome = state.slotMs === previous.slotMs ? 'pending' : 'added'
    return { outcome, slot: formatTimestamp(state.slotMs) }
  }
  const { state } = await readSchedule(database, name)
  return { outcome: 'running', slot: formatTimestamp(state.slotMs) }
}

/** Pauses or resumes a schedule. It waits for a run's transaction. @throws HF_USAGE, HF_DB_* */
export async function setPaused(
  database: Database,
  name: string,
  isPaused: boolean,
  operator: Operator,
): Promise<{ readonly isChanged: boolean }> {
  await readSchedule(database, name)
  return database.transaction({ timeoutMs: PAUSE_TIMEOUT_MS }, async (tx) => {
    const text = 'update hf.schedule set is_paused = $2 where name = $1 and is_paused <> $2'
    const isChanged = (await tx.query(text, [name, isPaused])).rowCount === 1
    const action = isPaused ? 'pause' : 'resume'
    if (isChanged) tx.beforeCommit(auditStatement(operator, { kind: 'schedule', name, action }))
    return { isChanged }
  })
}

/** Makes a schedule run the past slots of a period, in order. @throws HF_USAGE (effect none) */
export async function backfillSchedule(
  database: Database,
  name: string,
  period: { readonly fromMs: number; readonly toMs: number },
  operator: Operator,
): Promise<{ readonly slots: number }> {
  await assertNotPaused(database, name)
  const { state, nowMs } = await readSchedule(database, name)
  const slots = new CronSlots(name, state.cron, state.timeZone).toBackfill(period, nowMs)
  const changed = await changeSchedule(
    database,
    name,
    (locked) => startBackfill(locked.state, slots, locked.nowMs),
    auditStatement(operator, { kind: 'schedule', name, action: 'backfill' }),
  )
  if (changed !== undefined) return { slots: slots.length }
  throw new HoldfastError('HF_USAGE', {
    detail: `the schedule '${name}' has a slot that is due, running or failing`,
    fix: 'Run this again when that slot has committed.',
  })
}

async function assertNotPaused(database: Database, name: string): Promise<void> {
  if ((await readSchedule(database, name)).state.isPaused)
    throw new HoldfastError('HF_USAGE', { detail: 'the schedule is paused. Resume it first' })
}

async function readSchedule(database: Database, name: string): Promise<Stored> {
  const stored = (await readSchedules(database)).find(({ state }) => state.name === name)
  if (stored !== undefined) return stored
  throw new HoldfastError('HF_USAGE', {
    detail: `no instance has started with the schedule '${name}' yet`,
    fix: 'Start a release that declares it, and run this again.',
  })
}

function describeStored(service: Service, stored: Stored): ScheduleStatus {
  const { state } = stored
  const declared = service.schedules.find(({ name }) => name === state.name)
  const isDifferent = declared !== undefined && !isInEffect(declared, state)
  return {
    service: service.name,
    name: state.name,
    status: statusOf(declared, stored),
    cron: state.cron,
    timeZone: state.timeZone,
    declared: isDifferent ? { cron: declared.cron, timeZone: declared.timeZone } : null,
    slot: formatTimestamp(state.slotMs),
    nextAt: formatTimestamp(state.nextMs),
    attempts: state.attempts,
    lastSlot: state.lastSlotMs === null ? null : formatTimestamp(state.lastSlotMs),
    lastError: state.lastError,
  }
}

function statusOf(
  declared: Schedule | undefined,
  { state, nowMs }: Stored,
): ScheduleStatus['status'] {
  if (declared === undefined) return 'undeclared'
  if (state.isPaused) return 'paused'
  if (state.lastError !== null) return 'failing'
  if (isRunning(state, nowMs)) return 'running'
  return nowMs - state.nextMs > OVERDUE_MS ? 'overdue' : 'waiting'
}
