/**
 * Keeps the request of a service's user from reaching the jobs and runs of other users.
 *
 * Invariants:
 *   reads-omit-other-users: A read does not find work that another user has started. Work without a user belongs to the
 *     whole tenant.
 *   changes-refuse-other-users: A change that selects such work fails. If it skipped the work, a handler that deletes
 *     an order would commit while the order's run continues.
 */
import { findAll } from './search.ts'
import type { Bind, Selection } from './selection.ts'
import { STARTER_SQL } from '../../jobs/columns.ts'
import type { Store } from '../../jobs/store.ts'
import { OtherUserError } from '../../jobs/actor.ts'

/**
 * Enforces changes-refuse-other-users.
 *
 * @throws HF_FORBIDDEN (effect none) if the selection would match more without its `user`.
 */
export async function assertOwnWork({ executor }: Store, selection: Selection): Promise<void> {
  const { user, ...unconfined } = selection
  if (user === undefined) return
  const others = { ...unconfined, conditionSql: (bind: Bind) => `${STARTER_SQL} <> ${bind(user)}` }
  const { done } = await findAll(executor, others, () => 'name').next()
  if (done !== true) throw new OtherUserError()
}
