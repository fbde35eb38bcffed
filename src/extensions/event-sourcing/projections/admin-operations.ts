/**
 * The operator actions on projections, across the shards of a service.
 */
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Database } from '../../../core/db/database.ts'
import type { Operator } from '../../../core/db/audit.ts'
import type { ServiceCall, ServiceOperations } from '../../../services/host/service-extension.ts'
import { change, list, onEachDatabase } from '../../../core/operate/operation.ts'
import { type ProjectionId, projectionLabel } from '../declarations/projection.ts'
import type { ProjectionStatus } from '../declarations/projection-status.ts'
import { combineProjectionStatuses } from './combine-statuses.ts'
import { forgetProjection, rebuildProjection, retryProjection } from './operations.ts'
import { listProjections } from './status.ts'

/** The result of each operation. A change returns false if it had nothing to do. */
export interface ProjectionResults {
  'projections.list': readonly ProjectionStatus[]
  'projections.retry': boolean
  'projections.rebuild': boolean
  'projections.forget': boolean
}

const VERSION = ['name', 'version']

/** The operations by name. */
export const PROJECTION_OPERATIONS: ServiceOperations<ProjectionResults> = {
  'projections.list': list([], listAll),
  'projections.retry': change(VERSION, async (call) =>
    (await changeVersion(call, await findVersion(call), retryProjection)).includes(true),
  ),
  'projections.rebuild': change(VERSION, async (call) => {
    await changeVersion(call, await findVersion(call), rebuildProjection)
    return true
  }),
  'projections.forget': change(VERSION, async (call) => {
    const found = await findVersion(call)
    assertUndeclared(found)
    await changeVersion(call, found, forgetProjection)
    return true
  }),
}

/** @throws HF_USAGE if the version cannot be forgotten, because this release declares it. */
export function assertUndeclared(found: ProjectionStatus): void {
  if (found.status === 'undeclared') return
  throw new HoldfastError('HF_USAGE', {
    detail: `${projectionLabel(found)} is still declared`,
    fix: "Remove it from the service's `projections`, and deploy that release first.",
  })
}

async function listAll(call: ServiceCall): Promise<readonly ProjectionStatus[]> {
  return combineProjectionStatuses(
    await onEachDatabase(call, (database) => listProjections(call.service, database)),
  )
}

async function findVersion(call: ServiceCall): Promise<ProjectionStatus> {
  const [name, version] = [call.parameters.text('name'), call.parameters.number('version')]
  const found = (await listAll(call)).find((each) => each.name === name && each.version === version)
  if (found !== undefined) return found
  throw new HoldfastError('HF_USAGE', {
    detail: `the service '${call.service.name}' has no projection with this name and version`,
  })
}

async function changeVersion<T>(
  call: ServiceCall,
  found: ProjectionStatus,
  action: (database: Database, id: ProjectionId, operator: Operator) => Promise<T>,
): Promise<readonly (T | undefined)[]> {
  const { service, operator } = call
  const isStored = (each: ProjectionStatus): boolean =>
    projectionLabel(each) === projectionLabel(found) && each.status !== 'new'
  return onEachDatabase(call, async (database) => {
    // A shard that joined later may never have had the version.
    const isSkipped =
      found.status !== 'new' && !(await listProjections(service, database)).some(isStored)
    return isSkipped ? undefined : action(database, found, operator)
  })
}
