/**
 * The operator actions on reconciliations. A read-only token receives no keys or values.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import { auditStatement } from '../../core/db/audit.ts'
import type { ServiceCall, ServiceOperations } from '../../services/host/service-extension.ts'
import { change, list } from '../../core/operate/operation.ts'
import { DIFFERENCES_MAX } from './declarations/reconciliation.ts'
import type { ReconciliationStatus } from './declarations/reconciliation-status.ts'
import { readReconciliations, requestComparison } from './status.ts'
import { type ComparisonRequest, readDifferences, type StoredDifference } from './store.ts'

/** The result of each operation. */
export interface ReconciliationResults {
  'reconciliations.list': readonly ReconciliationStatus[]
  'reconciliations.differences': readonly StoredDifference[]
  'reconciliations.compare': ComparisonRequest
}

/** The operations by name. */
export const RECONCILIATION_OPERATIONS: ServiceOperations<ReconciliationResults> = {
  'reconciliations.list': list([], async ({ service, database }) =>
    readReconciliations(service, database),
  ),
  'reconciliations.differences': list(['name', 'limit'], async (call) => {
    const limit = Math.floor(call.parameters.number('limit', 1, DIFFERENCES_MAX) ?? 100)
    const all = await readDifferences(call.database, readName(call), limit)
    return call.canReadPayloads ? all : all.map(redact)
  }),
  'reconciliations.compare': change(['name', 'dryRun', 'retry', 'maxDrift'], async (call) => {
    const { database, parameters, operator } = call
    const name = readName(call)
    const maxDrift = parameters.number('maxDrift', 1, DIFFERENCES_MAX)
    const request = {
      dryRun: parameters.flag('dryRun'),
      retry: parameters.flag('retry'),
      maxDrift: maxDrift && Math.floor(maxDrift),
    }
    const action = describeRequest(request)
    await database.transaction({ timeoutMs: 10_000 }, async (tx) => {
      await requestComparison(tx, name, request)
      tx.beforeCommit(auditStatement(operator, { kind: 'reconciliation', name, action }))
    })
    return request
  }),
}

/** A comparison without repairs is a change too, because it replaces the stored differences. */
function describeRequest({ dryRun, retry, maxDrift }: ComparisonRequest): string {
  return [
    'compare',
    ...(dryRun ? ['without repairs'] : []),
    ...(retry ? ['with retries'] : []),
    ...(maxDrift === undefined ? [] : [`with max drift ${maxDrift}`]),
  ].join(' ')
}

function redact(difference: StoredDifference): StoredDifference {
  const expected = difference.expected.map(() => '[redacted]')
  const actual = difference.actual.map(() => '[redacted]')
  return { ...difference, key: '[redacted]', expected, actual, detail: null }
}

function readName({ service, parameters }: ServiceCall): string {
  const name = parameters.text('name')
  if (service.leaders.some(({ reconciliation }) => reconciliation?.name === name)) return name
  throw new HoldfastError('HF_USAGE', {
    detail: `the service '${service.name}' declares no such reconciliation`,
  })
}
