/**
 * Authorization rules for tests that generate their contracts.
 */
import type { AuthorizationRules } from '../../src/services/model/authorization.ts'
import type { Contract } from '../../src/calls/model/contract.ts'

/** Returns the rule `'anyone'` for each public route of the contract. */
export function openToAnyone<C extends Contract>(contract: C): AuthorizationRules<C, unknown> {
  const rules = Object.values(contract['~contract'].operations).flatMap((operation) =>
    operation.kind === 'event' || operation.http === undefined ? [] : [[operation.name, 'anyone']],
  )
  // The entries are exactly the operations that have a route.
  return Object.fromEntries(rules) as AuthorizationRules<C, unknown>
}
