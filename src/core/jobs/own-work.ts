/**
 * Keeps the request of a service's user from reaching the jobs and runs of other users.
 *
 * Invariants:
 *   reads-omit-other-users: A read does not find work that another user has started. Work without a user belongs to the
 *     whole tenant.
 *   changes-refuse-other-users: A change that selects such work fails. If it skipped the work, a handler that deletes
 *     an order would commit while the order's run continues.
 */
import { HoldfastError } from '../base/errors/error.ts'
import { currentContext } from '../telemetry/context.ts'
import { findAll } from './search.ts'
import { type Bind, type Selection, STARTER_SQL } from './selection.ts'
import type { Store } from './store.ts'

/** Returns the ID of the user to whose work the current operation is confined, if it is. */
export function confiningUser(): string | undefined {
  const context = currentContext()
  return context?.isConfinedToUser === true ? context.principal?.id : undefined
}

/** Returns true if the current operation must not reach work that `starter` has started. */
export function isOfOtherUser(starter: string | null | undefined): boolean {
  const user = confiningUser()
  return user !== undefined && (starter ?? user) !== user
}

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

/** A change of another user's work. A handler that does not catch it responds with 403. */
export class OtherUserError extends HoldfastError {
  constructor() {
    super('HF_FORBIDDEN', {
      detail: 'the request would change a job or a run that another user has started',
      fix: "If the user may do that, check the permission and list the operation in the service's `acrossUsers`.",
    })
  }
}
