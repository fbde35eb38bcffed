/** Finds the statements that control a transaction in the application's SQL, also behind comments and in scripts. */
import { sanitizeSql } from '../statement-span.ts'

/** Matches wherever such a statement can begin, and spares other texts the costly `sanitizeSql`. It takes linear time. */
const CANDIDATE =
  /(?:^|[;\n\r]|\*\/)[^\S\n\r]*(?:begin|start|savepoint|commit|end|rollback|abort|prepare)\b/i

/** The body of a function in standard SQL is not quoted, and its END ends no transaction. */
const FUNCTION_BODY = /\bbegin atomic\b.*?; ?end\b/gi

const PATTERNS = [
  ['begin', /^(?:begin|start transaction)\b/i],
  ['savepoint', /^savepoint\b/i],
  ['rollback to', /^rollback(?: work| transaction)? to\b/i],
  ['end', /^(?:commit|end|rollback|abort|prepare transaction)\b/i],
] as const

/**
 * Leaves an aborted transaction without giving up its connection. Holdfast aborts the new transaction too, so the
 * library must see no change.
 */
export const RESTART = 'rollback and chain /* Holdfast releases the advisory locks */'

/** What a statement does to its transaction. `end` stands for every kind of commit and rollback. */
export type Control = 'begin' | 'savepoint' | 'rollback to' | 'end' | 'other'

/** Returns what the statements of a text do, in order. It can omit `other` if the text has nothing else. */
export function listControls(text: string): readonly Control[] {
  if (!CANDIDATE.test(text) || text === RESTART) return []
  const statements = sanitizeSql(text, Infinity).replaceAll(FUNCTION_BODY, '').split(/ ?; ?/)
  return statements.filter(Boolean).flatMap((statement): Control[] => {
    const control = PATTERNS.find(([, pattern]) => pattern.test(statement))?.[0] ?? 'other'
    return control === 'end' && / and chain$/i.test(statement) ? ['end', 'begin'] : [control]
  })
}

/** Returns true if any statement of the text ends its transaction. */
export function hasEnding(text: string): boolean {
  return listControls(text).includes('end')
}
