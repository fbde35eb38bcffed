/**
 * The methods of the admin API that show a reconciliation's differences and request a comparison.
 */
import type { Operator, ServiceContext } from '../../execution/context/index.ts'
import { HoldfastError } from '../../base/errors/index.ts'
import { type Parameters, RECONCILIATION_PREFIX } from '../../host/admin/index.ts'
import { requestComparison } from './status.ts'
import { readDifferences, type StoredDifference } from './store.ts'

interface Call {
  readonly context: ServiceContext
  readonly parameters: Parameters
  readonly operator: Operator
  readonly canReadPayloads: boolean
}

const DIFFERENCES_MAX = 100

/** Implements `reconciliations.differences`. A read-only token receives no keys or values. */
export async function handleDifferences(call: Call): Promise<readonly StoredDifference[]> {
  const all = await readDifferences(call.context.database, readName(call), DIFFERENCES_MAX)
  return call.canReadPayloads ? all : all.map(redact)
}

function redact(difference: StoredDifference): StoredDifference {
  const expected = difference.expected.map(() => '[redacted]')
  const actual = difference.actual.map(() => '[redacted]')
  return { ...difference, key: '[redacted]', expected, actual, detail: null }
}

/** Implements `reconciliations.compare`. The request is recorded in the audit log. */
export async function handleCompare(call: Call): Promise<true> {
  const { context, operator } = call
  const name = readName(call)
  await context.database.transaction({ timeoutMs: 10_000 }, async (tx) => {
    await requestComparison(tx, name, {})
    await tx.query('insert into hf.schedule_audit (name, actor, reason) values ($1, $2, $3)', [
      RECONCILIATION_PREFIX + name,
      operator.actor,
      operator.reason ?? '',
    ])
  })
  return true
}

function readName({ context: { service }, parameters }: Call): string {
  const name = parameters.text('name')
  if (service.leaders.some(({ reconciliation }) => reconciliation?.name === name)) return name
  throw new HoldfastError('HF_USAGE', {
    detail: `the service '${service.name}' declares no such reconciliation`,
  })
}
