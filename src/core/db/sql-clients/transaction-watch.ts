/**
 * Follows the transactions of one of the application's connections, so that a statement can be tied to one of them.
 *
 * A driver queues statements. One that is queued behind a ROLLBACK would autocommit, or join the next caller's
 * transaction, although the transaction was open when the statement was issued.
 *
 * Invariant:
 *   statements-need-their-open-transaction: A statement is sent only if the transaction to which it is bound is open
 *     after everything that is ahead of it in the driver's queue. Nothing is awaited between that check and the
 *     sending.
 *
 * Rejected: a check on the server needs an extra statement to mark the transaction, and its error would abort the
 * transaction of the next caller.
 */
import { listControls } from './control-statements.ts'
import { member } from './members.ts'

/** A transaction, or the part of one since its last savepoint. */
export interface Span {
  hasEnded: boolean
}

/** Fails outside a transaction. It takes no snapshot, and blocks nobody. */
export const PROBE = 'lock table pg_catalog.pg_am in access share mode'

const NO_TRANSACTION_SQLSTATE = '25P01'

/** The state of one connection. */
export class TransactionWatch {
  /** Unknown until a transaction has begun or ended, or the server has been asked. */
  isOpen: boolean | undefined
  /** The current transaction, or else the next one. */
  transaction: Span = { hasEnded: false }
  #sinceSavepoint: Span = { hasEnded: false }

  /** Returns a function that is true until the transaction ends, or rolls back to a savepoint that it has now. */
  bind(): () => boolean {
    const spans = [this.transaction, this.#sinceSavepoint]
    return () => !spans.some(({ hasEnded }) => hasEnded)
  }

  noteStatus(isOpen: boolean): void {
    if (!isOpen && this.isOpen !== false) {
      this.transaction.hasEnded = true
      this.transaction = { hasEnded: false }
      this.#sinceSavepoint = { hasEnded: false }
    }
    this.isOpen = isOpen
  }

  /** Takes a statement or the server's command tag. */
  noteSavepoint(text: string): void {
    const command = /^\s*(savepoint|rollback)\b/i.exec(text)?.[1]?.toLowerCase()
    if (command === undefined) return
    if (command === 'rollback') this.#sinceSavepoint.hasEnded = true
    this.#sinceSavepoint = { hasEnded: false }
  }

  /** Takes each statement in the order of sending, for a driver that hides the server's status. */
  noteStatement(text: string): void {
    for (const control of listControls(text))
      if (control === 'begin' || control === 'end') this.noteStatus(control === 'begin')
      else this.noteSavepoint(control)
  }

  /** Takes the result of `PROBE`, unless a later statement has revealed the status. */
  async noteProbe(result: unknown): Promise<void> {
    let isOpen = true
    try {
      await result
    } catch (error) {
      if (member(error, 'code') !== NO_TRANSACTION_SQLSTATE) throw error
      isOpen = false
    }
    if (this.isOpen === undefined) this.noteStatus(isOpen)
  }
}
