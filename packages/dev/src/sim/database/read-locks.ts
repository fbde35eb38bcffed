/**
 * Detects a statement that PostgreSQL would have made wait for a reader.
 *
 * On PGlite, a suspended transaction loses the table locks of its plain reads. That matters only to a
 * statement that needs one of those tables exclusively.
 */
import { classifyStatement } from './classify-statement.ts'
import type { Session } from './session.ts'

const LOCKS_EXCLUSIVELY =
  /^(?:alter|drop|truncate|cluster|reindex|refresh|vacuum|lock\b(?!.*\bin\s+(?!access\s+exclusive)))/i

const READ_TABLE = /\b(?:from|join)\s+(?:only\s+)?(?:"?\w+"?\.)?"?(\w+)/gi

/** The statements that have read in each open transaction. */
export class ReadLocks {
  readonly #reads = new Map<Session, Set<string>>()

  /** Records a statement that has run. Returns true if another session's read would have blocked it. */
  onStatement(session: Session, text: string): boolean {
    const { summary, takesSnapshot, writes } = classifyStatement(text)
    if (session.status !== 'open') this.end(session)
    else if (takesSnapshot && !writes)
      this.#reads.set(session, (this.#reads.get(session) ?? new Set()).add(text))
    if (!LOCKS_EXCLUSIVELY.test(summary)) return false
    const words = new Set(text.toLowerCase().match(/\w+/g))
    return [...this.#reads]
      .flatMap(([reader, texts]) => (reader === session ? [] : [...texts]))
      .some((read) =>
        [...read.matchAll(READ_TABLE)].some(([, table = '']) => words.has(table.toLowerCase())),
      )
  }

  end(session: Session): void {
    this.#reads.delete(session)
  }
}
