/**
 * What an operator can do with schedules: list them, and request a run. The results are JSON data,
 * with times in ISO 8601.
 */
import { auditStatement, type Database, type Operator } from '../../db/index.ts'
import { HoldfastError } from '../../base/errors/index.ts'
import type { Schedule, Service } from '../../model/index.ts'
import { formatTimestamp } from '../../base/world/index.ts'
import { changeSchedule, readSchedules, type Stored } from './store.ts'
import { isInEffect, isRunning, requestRun } from './transitions.ts'

/** A schedule that is declared, stored, or both. */
export interface ScheduleStatus {
  readonly service: string
  readonly name: string
  /**
   * `new`: no instance has started with it. `overdue`: it was due over a minute ago and no instance
   * has started it. `undeclared`: it is stored, but this release does not declare it.
   */
  readonly status: 'new' | 'waiting' | 'running' | 'failing' | 'overdue' | 'undeclared'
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
 * @throws HF_USAGE (effect none) if no instance has ever started with the schedule.
 */
export async function triggerSchedule(
  database: Database,
  name: string,
  operator: Operator = { actor: 'unknown' },
): Promise<Trigger> {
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
  const stored = (await readSchedules(database)).find(({ state }) => state.name === name)
  if (stored !== undefined)
    return { outcome: 'running', slot: formatTimestamp(stored.state.slotMs) }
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
  if (state.lastError !== null) return 'failing'
  if (isRunning(state, nowMs)) return 'running'
  return nowMs - state.nextMs > OVERDUE_MS ? 'overdue' : 'waiting'
}
