/**
 * The kinds of transaction anomaly, and the isolation levels that forbid them.
 *
 * Sources: Adya, Weak Consistency (1999), for G0 to G2, and Kingsbury & Alvaro, Elle (2020), for
 * the rest.
 */

/** An isolation level, listed from weakest to strongest. */
export type IsolationLevel =
  | 'read-committed'
  | 'snapshot-isolation'
  | 'serializable'
  | 'strong-session-serializable'
  | 'strict-serializable'

/** The name of a kind of anomaly. */
export type AnomalyKind =
  | 'garbage-read'
  | 'duplicate-item'
  | 'incompatible-order'
  | 'G1a'
  | 'G1b'
  | 'G0'
  | 'G1c'
  | 'internal'
  | 'G-single'
  | 'lost-update'
  | 'G2'
  | 'session'
  | 'realtime'

/** One anomaly, with the transactions that demonstrate it. */
export interface Anomaly {
  readonly kind: AnomalyKind
  readonly message: string
  /** The transaction IDs. For a cycle, they are in cycle order. */
  readonly transactions: readonly string[]
}

/** Maps each kind of anomaly to its title and the weakest level that forbids it. */
export const ANOMALY_TYPES: Readonly<
  Record<AnomalyKind, { readonly level: IsolationLevel; readonly title: string }>
> = {
  'garbage-read': { level: 'read-committed', title: 'read of a value that was never written' },
  'duplicate-item': { level: 'read-committed', title: 'one append took effect twice' },
  'incompatible-order': { level: 'read-committed', title: 'two reads contradict each other' },
  G1a: { level: 'read-committed', title: 'aborted read' },
  G1b: { level: 'read-committed', title: 'intermediate read' },
  G0: { level: 'read-committed', title: 'write cycle' },
  G1c: { level: 'read-committed', title: 'circular information flow' },
  internal: { level: 'snapshot-isolation', title: 'a transaction contradicts itself' },
  'G-single': { level: 'snapshot-isolation', title: 'read skew' },
  'lost-update': {
    level: 'snapshot-isolation',
    title: 'two transactions changed the same version',
  },
  G2: { level: 'serializable', title: 'anti-dependency cycle' },
  session: { level: 'strong-session-serializable', title: 'session order violation' },
  realtime: { level: 'strict-serializable', title: 'real-time order violation' },
}

const LEVELS: readonly IsolationLevel[] = [
  'read-committed',
  'snapshot-isolation',
  'serializable',
  'strong-session-serializable',
  'strict-serializable',
]

/** Returns true if the isolation level forbids this kind of anomaly. */
export function isForbidden(kind: AnomalyKind, level: IsolationLevel): boolean {
  return LEVELS.indexOf(ANOMALY_TYPES[kind].level) <= LEVELS.indexOf(level)
}
