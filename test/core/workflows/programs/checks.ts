/**
 * Applies every rule to the ledgers of a batch in which all runs should have ended.
 */
import { EFFECT_RULES } from './effect-rules.ts'
import { ENDING_RULES } from './ending-rules.ts'
import type { Ledger, Timing } from './ledger.ts'
import { OUTCOME_RULES } from './outcome-rules.ts'
import { REPAIR_RULES } from './repair-rules.ts'
import { RISK_RULES } from './risk-rules.ts'
import { VALUE_RULES } from './value-rules.ts'

/** A broken rule. */
export interface Violation {
  readonly rule: string
  readonly detail: string
  readonly ledger: Ledger
}

/** Returns the first violation of each rule in each ledger. */
export function findViolations(ledgers: readonly Ledger[], timing: Timing): Violation[] {
  const forAll = { ...EFFECT_RULES, ...OUTCOME_RULES, ...RISK_RULES }
  const forRuns = { ...forAll, ...VALUE_RULES, ...ENDING_RULES, ...REPAIR_RULES }
  const context = { ...timing, keys: new Map<string, string>() }
  return ledgers.flatMap((ledger) =>
    Object.entries(ledger.program.isJob ? forAll : forRuns).flatMap(([rule, check]) => {
      const [detail] = check(ledger, context)
      return detail === undefined ? [] : { rule, detail, ledger }
    }),
  )
}
