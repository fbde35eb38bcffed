/**
 * Restores the session of one of Holdfast's connections after a transaction that may have changed it.
 *
 * Invariants:
 *   sessions-are-restored: What the application's SQL leaves in a session ends with its transaction: settings, the
 *     role, temporary objects, advisory locks, cursors and LISTEN. What the session had when it was opened stays, and
 *     so do prepared statements. If the server does not confirm this, the connection is closed.
 *   restoring-shares-the-round-trip: The statements follow COMMIT or ROLLBACK before the same Sync message, so a pooler
 *     sends them to the same server connection.
 *
 * Rejected: restoring after every transaction, which would nearly double the statements of a short one, and DISCARD ALL,
 * which drops the prepared statements.
 */
import { nodeClock } from '../../base/world/node.ts'
import type { Statement } from '../connection.ts'
import { selectRoutineCheck, type SessionRoutines } from '../session-routines.ts'
import { effectsOf } from '../statement-effects.ts'
import { newStatement } from './prepared-statements.ts'
import type { Command } from './session.ts'

/** Selects what RESET ALL would not bring back, in the order in which it must be set. */
export const SELECT_SESSION_SETTINGS: Statement = {
  text: `
    select name, value
    from (
      values (1, 'session_authorization', session_user::text), (2, 'role', current_setting('role'))
      union all
      select 3, name, current_setting(name)
      from pg_settings
      where source = 'session' and name not like 'transaction%'
    ) as kept(position, name, value)
    order by position`,
  params: [],
}

/** A row of `SELECT_SESSION_SETTINGS`. */
export interface SessionSetting {
  readonly name: string
  readonly value: string
}

/** $1 and $2 are the names and the values of `SELECT_SESSION_SETTINGS`. */
const APPLY_SETTINGS = `
  select set_config(name, value, false)
  from unnest($1::text[], $2::text[]) as kept(name, value)`

const CHECK_ROUTINES = `select ${selectRoutineCheck(1)} as checked`

const NAMES_ROUTINE = /\b(?:function|procedure)\b/i

/** Decides what one connection sends after the end of a transaction. */
export class SessionCleaner {
  readonly #settings: readonly SessionSetting[]
  readonly #routines: SessionRoutines
  readonly #onRestored: (() => void) | undefined
  #hasRunApplication = false
  #mayHaveChanged = false
  #mayHaveDefinedRoutine = false

  constructor(
    settings: readonly SessionSetting[],
    routines: SessionRoutines,
    onRestored?: () => void,
  ) {
    this.#onRestored = onRestored
    this.#settings = settings
    this.#routines = routines
  }

  /** True if the last round trip has found out too late that its transaction may have changed the session. */
  get isOverdue(): boolean {
    return this.#mayHaveChanged && !this.#hasRunApplication
  }

  /** Takes the commands of each round trip, and returns those that must follow them. */
  follow(commands: readonly Command[]): readonly Command[] | undefined {
    for (const { text, params, isApplication } of commands) {
      // A migration is a script.
      if (params === undefined && NAMES_ROUTINE.test(text)) this.#mayHaveDefinedRoutine = true
      if (isApplication !== true) continue
      this.#hasRunApplication = true
      this.#mayHaveChanged ||= effectsOf(text).mayChangeSession
    }
    if (!this.#hasRunApplication || !commands.some(endsTransaction)) return undefined
    this.#mayHaveChanged ||= this.#routines.names !== ''
    const isCheckDue =
      this.#mayHaveDefinedRoutine || this.#routines.isCheckDue(nodeClock.monotonicMs())
    if (this.#mayHaveChanged || isCheckDue)
      return [
        ...(this.#mayHaveChanged ? this.restore() : []),
        ...(isCheckDue ? [this.#checkRoutines(this.#mayHaveChanged)] : []),
      ]
    this.#hasRunApplication = false
    return undefined
  }

  /** Returns the commands that restore the session. */
  restore(): readonly Command[] {
    const names = this.#settings.map(({ name }) => name)
    const values = this.#settings.map(({ value }) => value)
    return [
      hidden('reset all'),
      hidden(APPLY_SETTINGS, [names, values]),
      hidden('close all'),
      hidden('unlisten *'),
      hidden('discard temp'),
      hidden('select pg_advisory_unlock_all()', [], () => {
        this.#hasRunApplication = false
        this.#mayHaveChanged = false
        this.#onRestored?.()
      }),
    ]
  }

  #checkRoutines(isRestored: boolean): Command {
    return hidden(CHECK_ROUTINES, this.#routines.checkParams(), ([row]) => {
      this.#routines.noteCheck(Object(row).checked, nodeClock.monotonicMs())
      this.#mayHaveDefinedRoutine = false
      this.#hasRunApplication = false
      this.#mayHaveChanged = this.#routines.names !== '' && !isRestored
    })
  }
}

function endsTransaction({ text }: Command): boolean {
  return text === 'commit' || text === 'rollback'
}

/** The command is not prepared, so a pooler or a stale statement cannot make it fail. */
function hidden(
  text: string,
  params: readonly unknown[] = [],
  onRows?: Command['onRows'],
): Command {
  return { text, params, isHidden: true, statement: newStatement(), onRows }
}
