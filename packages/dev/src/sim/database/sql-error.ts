/**
 * Errors that a healthy PostgreSQL may answer with at any time, and that the engine of the simulation
 * never gives by itself: it has no other writers to wait for, no disk to fill, no primary to lose.
 *
 * The error is raised by the engine, in the statement's place, so that a transaction that it strikes
 * is as failed as it would be.
 *
 * Invariants:
 *   Q1. A statement that only reads gets only what readers get; what ends a transaction gets none.
 */

/** What may be answered, in place of a statement. */
export interface Injected {
  readonly code: string
  readonly message: string
  /** Readers get it, too. */
  readonly forReaders: boolean
}

/** Two transactions wait for each other. */
export const DEADLOCK: Injected = {
  code: '40P01',
  message: 'deadlock detected',
  forReaders: false,
}

/** A transaction that must not see what others change wants to change the same. */
export const CONFLICT: Injected = {
  code: '40001',
  message: 'could not serialize access due to concurrent update',
  forReaders: false,
}

const INJECTED: readonly Injected[] = [
  DEADLOCK,
  { code: '55P03', message: 'canceling statement due to lock timeout', forReaders: false },
  { code: '25006', message: 'cannot write in a read-only transaction', forReaders: false },
  { code: '53100', message: 'could not extend file: No space left on device', forReaders: false },
  {
    code: '57014',
    message: 'canceling statement due to statement timeout',
    forReaders: true,
  },
  {
    code: '40001',
    message: 'canceling statement due to conflict with recovery',
    forReaders: true,
  },
]

const CONTROL = /^\s*(?:begin|start|set|savepoint|release|commit|end|rollback|abort)\b/i
const WRITES = /\b(?:insert|update|delete|merge|truncate|create|alter|drop|lock)\b/i

/** The errors that may be answered in place of this statement. */
export function errorsInsteadOf(text: string): readonly Injected[] {
  if (CONTROL.test(text)) return []
  return WRITES.test(text) ? INJECTED : INJECTED.filter(({ forReaders }) => forReaders)
}

/** True if the simulation raised this error. PostgreSQL words its own 25006 differently. */
export function isInjected(error: unknown): boolean {
  return error instanceof Error && INJECTED.some(({ message }) => message === error.message)
}

/** The statement that fails so. */
export function raising({ code, message }: Injected): string {
  return `do $$ begin raise exception '${message}' using errcode = '${code}'; end $$`
}
