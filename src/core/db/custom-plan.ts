/**
 * Recognizes the statements that PostgreSQL may be unable to plan without their parameters' values.
 *
 * As prepared statements, they would fail from their sixth execution on, for which PostgreSQL tries a
 * generic plan.
 */

/** A conflict target must match a partial index, and a full join needs a condition that it can hash or merge. */
const NEEDS_VALUES = /\bon\s+conflict\b(?:(?!\bdo\b)[^])*\$\d|\bfull\s+(?:outer\s+)?join\b[^]*\$\d/i

/** Returns true if a statement must be planned for each execution. */
export function needsCustomPlan(text: string): boolean {
  return NEEDS_VALUES.test(text)
}
