/**
 * Keeps an attempt of a tenant that was erased from storing anything through the application's client. The attempt's
 * own transactions have the fence of its lease, but those of the client do not.
 */
import { currentContext } from '../telemetry/context.ts'
import type { Executor } from './connection.ts'

/** Returns the condition that fails such an attempt's statement. Its parameters follow `count` others. */
export function findErasureFence(
  count: number,
): { readonly condition: string; readonly params: readonly string[] } | undefined {
  const row = currentContext()?.workRow
  if (row === undefined || row.tenant === '') return undefined
  const [name, tenant, id] = [1, 2, 3].map((each) => `$${count + each}::text`)
  return {
    condition: `(select hf.assert_not_erased(${name}, ${tenant}, ${id}::uuid))`,
    params: [row.name, row.tenant, row.id],
  }
}

/** Applies the fence in a statement of its own. */
export async function assertNotErased(executor: Executor): Promise<void> {
  const fence = findErasureFence(0)
  if (fence !== undefined) await executor.query(`select 1 where ${fence.condition}`, fence.params)
}
