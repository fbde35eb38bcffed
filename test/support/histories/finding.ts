/**
 * The result of a checker that tests a history against rules.
 */
import { HISTORY_LENGTH_MAX } from './history.ts'

/** One violation of a rule. */
export interface Finding<Rule extends string = string> {
  readonly rule: Rule
  readonly message: string
  /** The indexes of the history entries that demonstrate the violation, in order. */
  readonly entries: readonly number[]
}

/** The result of a rule-based checker. */
export interface Findings<Rule extends string = string> {
  readonly verdict: 'kept' | 'broken'
  /** The first findings, up to FINDINGS_MAX. */
  readonly findings: readonly Finding<Rule>[]
  /** The number of findings that were omitted. */
  readonly more: number
}

const FINDINGS_MAX = 100

/** Collects findings up to a limit and counts the rest. */
export class FindingCollector<Rule extends string> {
  readonly #findings: Finding<Rule>[] = []
  #count = 0

  report(rule: Rule, message: string, entries: readonly number[]): void {
    this.#count++
    if (this.#count <= FINDINGS_MAX) this.#findings.push({ rule, message, entries })
  }

  result(): Findings<Rule> {
    return {
      verdict: this.#count === 0 ? 'kept' : 'broken',
      findings: this.#findings,
      more: this.#count - this.#findings.length,
    }
  }
}

/**
 * Validates the length of a history.
 *
 * @throws RangeError if it exceeds the limit.
 */
export function validateLength(history: readonly unknown[]): void {
  if (history.length > HISTORY_LENGTH_MAX)
    throw new RangeError(
      `the history has ${history.length} entries, but the limit is ${HISTORY_LENGTH_MAX}; record fewer, or check each edge or resource separately`,
    )
}
