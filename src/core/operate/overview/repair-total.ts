/**
 * Counts what the repair or the dismissal of a group has changed in all of its batches.
 *
 * A batch whose response was lost is sent again, and then finds nothing to change. So the sum of the responses can be
 * too low. The audit entries commit with the changes, and those of one repair have IDs with the same prefix.
 */
import { createHash } from 'node:crypto'
import { uuid } from '../../base/world/random.ts'
import type { Operator } from '../../db/audit.ts'
import type { OperationCall } from '../../operate/operation.ts'

/** Identifies a repair or a dismissal. `revision` is that of its preview. */
export interface GroupChange {
  readonly verb: 'retry' | 'dismiss'
  readonly revision: string
}

const PREFIX_DIGITS = 16

/** An entry of a run has no count. $1 and $2 are the first and the last ID with the prefix. */
const SELECT_TOTAL = `
  select coalesce(sum(greatest(count, 1)), 0)::int as total
  from hf.audit
  where id between $1::uuid and $2::uuid`

function prefixOf({ parameters, operator }: OperationCall, change: GroupChange): string {
  const parts = [operator.actor, parameters.text('queue'), parameters.text('group')]
  const text = JSON.stringify([change.verb, change.revision, ...parts])
  return createHash('sha256').update(text).digest('hex').slice(0, PREFIX_DIGITS)
}

/** Returns the operator for one more audit entry of a change. */
export function operatorOf(call: OperationCall, change: GroupChange): Operator {
  const { random, clock } = call.world
  const unique = uuid(random, clock.wallMs()).replaceAll('-', '').slice(PREFIX_DIGITS)
  return { ...call.operator, entryId: prefixOf(call, change) + unique }
}

/** Returns the `total` of a `GroupRepair`. @throws HF_DB_* (effect none) */
export async function readTotal(
  call: OperationCall,
  change: GroupChange,
  next: string | null,
): Promise<number | null> {
  if (next !== null || call.parameters.flag('dryRun') === true) return null
  const bounds = ['0', 'f'].map((digit) => prefixOf(call, change) + digit.repeat(PREFIX_DIGITS))
  const { rows } = await call.database.query<{ total: number }>(SELECT_TOTAL, bounds)
  return rows[0]?.total ?? 0
}
