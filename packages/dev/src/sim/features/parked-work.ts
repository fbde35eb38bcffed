/**
 * Injected faults can stop a process so often that correct work is parked. The simulator then
 * retries it, as an operator would.
 */
import { ALL_TABLES, type TelemetryEvent } from 'holdfast/internal'
import { isParked, PARKED_TEXT } from '../checks/verdict/cause.ts'
import type { DatabaseServer } from '../database/server.ts'
import type { Scheduler } from '../kernel/scheduler.ts'
import type { SimulatedFeature } from './simulated-feature.ts'

const POLL_US = 1_000

/** Retries parked projections. The tester of jobs retries jobs and workflows. */
export function retryParkedWork(
  scheduler: Scheduler,
  findDatabases: (service: string) => readonly DatabaseServer[],
): SimulatedFeature {
  const onTelemetry = (event: TelemetryEvent): void => {
    if (event.type !== 'error' || !isParked(event.error)) return
    for (const server of findDatabases(event.service)) {
      retryWhenIdle(scheduler, server, () => {
        for (const { table, retry } of ALL_TABLES.flatMap(({ dueWork }) => dueWork ?? []))
          if (retry !== undefined && server.hasTable(table)) server.write(retry, [PARKED_TEXT])
      })
    }
  }
  return { onTelemetry }
}

/** Calls `retry` as soon as it can write to the server outside all transactions. */
export function retryWhenIdle(
  scheduler: Scheduler,
  server: DatabaseServer,
  retry: () => void,
): void {
  const run = (): void => {
    if (server.isIdle && !server.hasUncommittedWrites) retry()
    else retryWhenIdle(scheduler, server, retry)
  }
  scheduler.at({ afterUs: POLL_US, label: `retry parked work on ${server.name}`, run })
}
