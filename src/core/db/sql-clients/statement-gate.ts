/**
 * Decides about each statement of a transaction that Holdfast has opened (failed-callback-takes-no-effect and
 * late-savepoint-rollback-commits-nothing in `open-transaction.ts`).
 */
import type { ClientSession } from './client-session.ts'
import { EndedByCallbackError, notOpenError, openNestedError } from './commit-guard.ts'
import { listControls } from './control-statements.ts'

/** The gate also sees the savepoints of Holdfast's own transaction. */
const OWN_SAVEPOINT = /^rollback to savepoint hf_/

/** The gate of one transaction. */
export class StatementGate {
  readonly session: ClientSession
  readonly #library: string
  #phase: 'running' | 'returned' | 'sealed' | 'ended' = 'running'
  #hasLateRollback = false
  #listener: ((text: string) => void) | undefined

  constructor(library: string, session: ClientSession) {
    this.session = session
    this.#library = library
  }

  /** True once a COMMIT or a ROLLBACK has been issued. */
  get hasEnded(): boolean {
    return this.#phase === 'ended'
  }

  /** Receives a statement and its parameters just before it is queued, and throws to refuse it. */
  pass(text: string, values?: unknown): void {
    const controls = listControls(text)
    // A library sends ROLLBACK after a COMMIT that has failed, so this passes even after the end.
    if (controls.join() === 'end') return this.end()
    this.assertOpen()
    if (controls.includes('end')) this.refuseEnding()
    const isRollback = controls.includes('rollback to') && !OWN_SAVEPOINT.test(text)
    if (this.#phase === 'sealed' && (isRollback || controls.includes('savepoint')))
      throw openNestedError()
    this.session.noteStatement(text, values)
    this.#hasLateRollback ||= isRollback && this.#phase === 'returned'
    this.#listener?.(text)
  }

  /** Refuses the application's own COMMIT or ROLLBACK. The callback may rely on it, so all later statements are refused too. */
  refuseEnding(): never {
    this.end()
    throw new EndedByCallbackError()
  }

  assertOpen(): void {
    if (this.hasEnded) throw notOpenError(this.#library)
  }

  /** Sets the function that sees each statement. */
  listen(listener: (text: string) => void): void {
    this.#listener = listener
  }

  /** Notes that the application's callback has returned. Call it before the writes that record the work. */
  noteReturn(): void {
    if (this.#phase === 'running') this.#phase = 'returned'
  }

  /** Throws if those writes may have been rolled back, and refuses all savepoints from now on. */
  seal(): void {
    if (this.#hasLateRollback) throw openNestedError()
    if (!this.hasEnded) this.#phase = 'sealed'
  }

  end(): void {
    this.#phase = 'ended'
  }
}
