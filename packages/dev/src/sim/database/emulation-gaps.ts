/**
 * Detects the statements that succeed on PGlite in a way in which they could not on PostgreSQL, because
 * all sessions share one backend.
 */
import { classifyStatement } from './classify-statement.ts'
import type { Session } from './session.ts'

const LOCKS_EXCLUSIVELY =
  /^(?:alter|drop|truncate|cluster|reindex|refresh|vacuum|lock\b(?!.*\bin\s+(?!access\s+exclusive)))/i

const READ_TABLE = /\b(?:from|join)\s+(?:only\s+)?(?:"?\w+"?\.)?"?(\w+)/gi

/** Matches the creation of an object that belongs to its session and outlives the transaction. */
const CREATES_PRIVATE_OBJECT =
  /^(?:create\s+(?:\w+\s+)?temp(?:orary)?\b(?!.*\bon\s+commit\s+drop)|prepare\s+(?!transaction\b))/is

const UNMODELED =
  /^\s*prepare\s+transaction\b|\bpg_notification_queue_usage\b|\bdetach\s+partition\b.*\bconcurrently\b/is

/** Follows the statements of one server. */
export class EmulationGaps {
  /** The plain reads of each open transaction. A suspended transaction loses their table locks. */
  readonly #reads = new Map<Session, Set<string>>()
  #privateObjectOwner: Session | undefined

  /** Records a statement that has run. Returns why its outcome may be impossible, if it may be. */
  onStatement(session: Session, text: string): string | undefined {
    const { summary, takesSnapshot, writes, keepsBackend } = classifyStatement(text)
    if (session.status !== 'open') this.end(session)
    else if (takesSnapshot && !writes)
      this.#reads.set(session, (this.#reads.get(session) ?? new Set()).add(text))
    if (UNMODELED.test(text)) return 'PGlite does not model it'
    if (!keepsBackend) return undefined
    if (
      CREATES_PRIVATE_OBJECT.test(text.trimStart()) &&
      (this.#privateObjectOwner ??= session) !== session
    )
      return 'all sessions share their temporary tables and prepared statements'
    return LOCKS_EXCLUSIVELY.test(summary) && this.#hasOtherReader(session, text)
      ? 'it did not wait for a transaction that had read its table'
      : undefined
  }

  end(session: Session): void {
    this.#reads.delete(session)
  }

  #hasOtherReader(session: Session, text: string): boolean {
    const words = new Set(text.toLowerCase().match(/\w+/g))
    return [...this.#reads]
      .flatMap(([reader, texts]) => (reader === session ? [] : [...texts]))
      .some((read) =>
        [...read.matchAll(READ_TABLE)].some(([, table = '']) => words.has(table.toLowerCase())),
      )
  }
}
