/**
 * What a session keeps between its transactions, settings and locks, on an engine that has one session for all.
 *
 * Intuition: a shared desk. Whoever comes next puts away what lies there, and lays out what is his. A lock
 * that is put away is held by a prepared transaction, so that PostgreSQL refuses it to everybody else.
 *
 * Invariants:
 *   W1. No statement sees what another session has SET.
 *   W2. What one session has locked, no other can lock, until it is unlocked or the session ends.
 *
 * Limit: a lock that was taken twice is given back at once. Temporary tables are everybody's.
 */
import type { Run } from './execute.ts'
import { traitsOf } from './classify-statement.ts'
import type { Turn, Work } from './transaction-state.ts'

/** Sessions that hold locks at once; each may need one of the places of `max_prepared_transactions`. */
export const LOCKERS_MAX = 4

/** What a statement sets: a name, or the first argument of `set_config`. */
const NAME = /^\s*(?:re)?set\s+(?:session\s+)?([\w."]+)|\bset_config\s*\(\s*('[^']*')?/i

const RESET = 'reset session authorization; reset role; reset all'
const UNLOCK = 'select pg_advisory_unlock_all()'

const LOCKS = `
  select classid::int8::text as space, objid::int8::text as id, objsubid::int as kind, mode
  from pg_locks where pid = pg_backend_pid() and locktype = 'advisory'
  order by classid, objid, objsubid, mode`

/** What one session has left lying there. */
export class Belongings {
  /** By name, the latest last. */
  readonly settings: Map<string, Work> = new Map()
  /** The locks that were put away, and the name under which PostgreSQL keeps them. */
  away: { readonly locks: readonly string[]; readonly as: string } | undefined
}

/** Whose things lie on the engine. */
export class Desk {
  readonly #run: Run
  #whose: Turn | undefined
  readonly #lockers = new Set<Turn>()
  #names = 0

  constructor(run: Run) {
    this.#run = run
  }

  /** True if somebody may have locks that outlast his transactions. */
  get hasLockers(): boolean {
    return this.#lockers.size > 0
  }

  /** True if there is no place for the locks of one more. */
  isFullFor(turn: Turn): boolean {
    return this.#lockers.size >= LOCKERS_MAX && !this.#lockers.has(turn)
  }

  /** It is this session's turn, or that of somebody who has none. To be called when no transaction is open. */
  giveTo(turn: Turn | undefined): void {
    if (this.#whose === turn) return
    if (this.#whose !== undefined) this.#putAway(this.#whose)
    this.#whose = turn
    if (turn !== undefined) this.#layOut(turn.belongings)
  }

  /** The session has executed a statement. What it sets in a transaction counts once that is committed. */
  did(turn: Turn, work: Work, isInTransaction: boolean): void {
    const { locksSession, ends, commitsNothing } = traitsOf(work.text)
    if (locksSession) this.#lockers.add(turn)
    if (isInTransaction || (ends && commitsNothing)) return
    const { settings } = turn.belongings
    const done = turn.state === 'none' ? [work] : turn.deeds.map((deed) => deed.work)
    for (const each of done.filter(isSetting).flatMap(settingsIn)) {
      const name = nameIn(each)
      settings.delete(name)
      settings.set(name, each)
    }
  }

  /** The session is over, and no transaction of its is open. Gives the names of what PostgreSQL keeps for it. */
  end(turn: Turn): readonly string[] {
    if (this.#whose === turn) this.giveTo(undefined)
    this.#lockers.delete(turn)
    const { away } = turn.belongings
    return away === undefined ? [] : [away.as]
  }

  /** The database is another one. What lies there is nobody's. */
  forget(): void {
    this.#script(RESET)
    this.#script(UNLOCK)
    this.#whose = undefined
    this.#lockers.clear()
  }

  #putAway(turn: Turn): void {
    // PostgreSQL undoes with ROLLBACK what a transaction has set, and not with PREPARE.
    if (turn.belongings.settings.size > 0 || turn.deeds.some(({ work }) => isSetting(work)))
      this.#script(RESET)
    if (!this.#lockers.has(turn)) return
    const locks = this.#run({ text: LOCKS, params: [] }).rows.map(argumentsOf)
    if (locks.length === 0) return void this.#lockers.delete(turn)
    const as = `hf_locks_${++this.#names}`
    this.#script(UNLOCK)
    this.#script(`begin; ${taking(locks, 'xact_')}; prepare transaction '${as}'`)
    turn.belongings.away = { locks, as }
  }

  #layOut(belongings: Belongings): void {
    const { settings, away } = belongings
    for (const work of settings.values()) this.#run(work)
    if (away === undefined) return
    this.#script(`rollback prepared '${away.as}'`)
    this.#script(taking(away.locks, ''))
    belongings.away = undefined
  }

  #script(text: string): void {
    this.#run({ text, params: undefined })
  }
}

/** What a script sets before it does anything else. */
const FIRST = /^(?:\s*(?:re)?set\b[^;]*;)+/i

/** What can be done again: the rest of a script cannot. */
function settingsIn(work: Work): readonly Work[] {
  if (!traitsOf(work.text).isScript) return [work]
  const [text] = FIRST.exec(work.text) ?? []
  return text === undefined ? [] : [{ text, params: undefined }]
}

const isSetting = ({ text }: Work): boolean => traitsOf(text).sets

function nameIn({ text, params = [] }: Work): string {
  const [, name, literal] = NAME.exec(text) ?? []
  return (name ?? literal ?? String(params[0])).toLowerCase()
}

/** How a lock is taken: `shared(1, 2)`. */
function argumentsOf({ space, id, kind, mode }: Record<string, unknown>): string {
  const [high, low] = [BigInt(String(space)), BigInt(String(id))]
  // One number of 64 bits, or two of 32; either is signed, and its halves are not.
  const key =
    kind === 1
      ? BigInt.asIntN(64, (high << 32n) | low)
      : `${BigInt.asIntN(32, high)}, ${BigInt.asIntN(32, low)}`
  return `${mode === 'ShareLock' ? '_shared' : ''}(${key})`
}

function taking(locks: readonly string[], scope: 'xact_' | ''): string {
  return `select ${locks.map((lock) => `pg_advisory_${scope}lock${lock}`).join()}`
}
