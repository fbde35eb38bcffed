/**
 * One session's transaction, and what it did that has to be done again when it is put back.
 *
 * Invariants:
 *   N1. What stands in `deeds` gives, in this order and from what was committed when it was taken off, the
 *       same transaction: what cannot promise that sets `stays`.
 *   N2. From what others have committed since it gives the same, or another answer, unless it `isFrail`: then
 *       what it was told afterwards is asked again, too.
 */
import { type Rows, fnv1aString } from 'holdfast/internal'
import { Belongings } from './session-state.ts'
import type { Postgres, Shape } from './postgres.ts'
import type { Places } from './sequences.ts'
import type { Traits } from './classify-statement.ts'

/** A statement, for the engine. `params` is `undefined` for a script. */
export interface Work {
  readonly text: string
  readonly params: readonly unknown[] | undefined
  readonly shape?: Shape | undefined
}

/** The rows that a statement gave, as `pg` has them. */
export type Answer = Rows<Record<string, unknown>>

/** The circumstances of a statement: the time that it sees, and the chance, each the present one if absent. */
export interface Moment {
  readonly atUs?: number | undefined
  readonly draw?: number | undefined
}

/** Something that was done. */
export interface Deed {
  readonly work: Work
  readonly moment: Moment
  /** What its answer has to look like the next time; absent where it says nothing. */
  readonly print?: string
  /** True if it writes in a function, if at all: it may be a question. */
  readonly isCall?: boolean
  /** True if it has to fail. */
  readonly fails?: boolean
}

/** What came of a statement, and how. */
export interface Done {
  readonly answer: Answer
  readonly moment: Moment
  /** True if it called a function that may write, and says of no write itself. */
  readonly isCall: boolean
}

/** Makes a transaction fail: there is no such savepoint. */
export const FAILING: Work = { text: 'release savepoint hf_wait', params: undefined }

/** One session's transaction, as the engine knows it. */
export class Turn {
  readonly deeds: Deed[] = []
  state: 'none' | 'open' | 'off' = 'none'
  beganAtUs = 0
  /** True once it could not be put back: the session is over. */
  isLost = false
  /** What the session keeps between its transactions. */
  readonly belongings: Belongings = new Belongings()
  /** When it did anything last. */
  activeAtUs = 0
  /** True once it did what cannot be done again. */
  stays = false
  /** True once it did what could come out differently, without a sign, after others have written. */
  isFrail = false
  /** True if it is SERIALIZABLE. */
  isStrict = false
  /** True once it holds what others would have to wait for. */
  hasWritten = false
  /** True if it makes room now though it has written, which it does once. */
  isGenerous = false
  hasMadeRoom = false
  /** True while a statement of its has failed, and nothing but its end, or that of a part, can follow. */
  isFailed = false
  /** True if all that it has written, if anything, was written by functions. */
  isSuspect = false
  /** True once it has read anything of the user's. */
  hasRead = false
  /** True if it goes on seeing what it saw first. */
  keepsSnapshot = false
  /** True once it has seen anything. */
  hasLooked = false
  /** What it sees, once it was taken off. */
  snapshot: string | undefined
  /** How much had been written when it was taken off after reading. */
  writesBefore: number | undefined
  /** How far the sequences had got before it wrote. */
  places: Places = []
  /** The name by which PostgreSQL keeps its locks while it is off. */
  keptAs = ''
  /** True while its COMMIT is under way. */
  isCommitting = false
  /** True if it has not waited for those whose COMMIT was under way, and so commits right behind them. */
  isBehind = false
  /** While a statement is a transaction of its own: what it gave, once it has. */
  alone: { answer?: Answer } | undefined

  /** The transaction is over. */
  clear(): void {
    this.deeds.length = 0
    this.state = 'none'
    this.isFailed = false
    this.hasRead = false
    this.keepsSnapshot = false
    this.writesBefore = undefined
    this.isCommitting = false
    this.isBehind = false
    this.alone = undefined
    this.#hasDoneNothing()
  }

  /** Remembers what was done, as far as it matters. */
  did(work: Work, traits: Traits, { answer, moment, isCall }: Done): void {
    if (traits.undoesPart) this.#undid(work)
    this.stays ||= traits.stays
    if (traits.undoesPart) return
    this.isStrict ||= traits.isStrict
    if (traits.writes && !traits.claims) this.isSuspect = false
    if (traits.writes || isCall || (this.isFrail && traits.looks))
      this.deeds.push({ work, moment, print: printOf(answer), isCall: !traits.writes })
    else if (traits.steers) this.deeds.push({ work, moment: { atUs: this.beganAtUs } })
  }

  /** The functions that it called have not written anything. */
  hasOnlyRead(): void {
    this.isSuspect = false
    this.isFrail = false
    this.hasWritten = false
    const kept = this.deeds.filter(({ isCall }) => !isCall)
    this.deeds.splice(0, Infinity, ...kept)
  }

  /** A statement failed. Nothing is left of the transaction then, unless it can go back to a savepoint. */
  failed(): void {
    this.isFailed = true
    const [begin] = this.deeds
    if (begin === undefined || this.canGoBack) return
    this.deeds.splice(1, Infinity, { work: FAILING, moment: {}, fails: true })
    this.#hasDoneNothing()
  }

  /** True if a part of it can be undone. */
  get canGoBack(): boolean {
    return this.deeds.some(({ work }) =>
      partsOf(work).some((part) => part.startsWith('savepoint ')),
    )
  }

  /** True if it is open, and whoever commits gets the engine from it. */
  get makesRoom(): boolean {
    const keepsIt = this.stays || this.isFrail || this.isStrict || this.isFailed
    return this.state !== 'none' && !keepsIt
  }

  /** True if its client may go back to a savepoint of his own. */
  get hasOwnSavepoint(): boolean {
    return this.deeds.some(({ work }) =>
      partsOf(work).some((part) => part.startsWith('savepoint ') && !part.includes(' hf_')),
    )
  }

  #hasDoneNothing(): void {
    this.stays = false
    this.isFrail = false
    this.isStrict = false
    this.hasWritten = false
    this.isGenerous = false
    this.hasMadeRoom = false
    this.isSuspect = false
    this.hasLooked = false
    this.snapshot = undefined
    this.places = []
  }

  /** What was done since a savepoint never was. */
  #undid({ text }: Work): void {
    this.isFailed = false
    const [, name = ''] = /\bto\s+(?:savepoint\s+)?([^\s;]+)/i.exec(text) ?? []
    const set = this.deeds.findLastIndex(({ work }) =>
      partsOf(work).includes(`savepoint ${name.toLowerCase()}`),
    )
    if (set < 0) this.stays = true
    else this.deeds.length = set + 1
  }
}

/** What steers a transaction may be sent in one: `begin; set local lock_timeout = 5; savepoint a`. */
function partsOf({ text }: Work): readonly string[] {
  return text.split(';').map((part) => part.trim().toLowerCase())
}

/** Has it done. A script has no rows, but with the shape `texts` they are what each of its statements gave. */
export function answerOf(postgres: Postgres, { text, params, shape }: Work): Answer {
  if (params !== undefined) return postgres.query(text, params, shape)
  const rows = postgres.script(text)
  // Whoever asks for texts says so in the type of its rows, too.
  return {
    rows: shape === 'texts' ? (rows as readonly unknown[] as Answer['rows']) : [],
    rowCount: 0,
  }
}

/** An answer in a few letters. */
export function printOf({ rows, rowCount }: Answer): string {
  return `${rowCount} ${digest(rows)}`
}

/** Rows in a few letters; two that differ have different ones, but for chance. */
export function digest(rows: readonly unknown[]): string {
  if (rows.length === 0) return ''
  return fnv1aString(JSON.stringify(rows)).toString(16).padStart(8, '0')
}
