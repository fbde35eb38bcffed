/**
 * Many sessions on an engine that has one: transactions are interleaved as their isolation allows.
 *
 * Intuition: a transaction can be taken off the engine, others can run, and at its next statement it is put
 * back: BEGIN, with the clock of its first BEGIN, and again what it did. That is the gap in which updates get
 * lost, between what a handler reads and what it writes.
 *
 * One that has only read, or claimed a key of the inbox, holds nothing that another could notice: ROLLBACK
 * is enough. One that has written is prepared (PREPARE TRANSACTION), so that PostgreSQL itself keeps its
 * locks: whoever needs one of them waits, as he would, and makes room for the time. When it is put back,
 * nobody can have touched what it had written, and its statements, with the same clock, chance and
 * sequences, do the same once more. If one gives another answer than before, its client hears of a deadlock, and
 * whatever others did meanwhile was right.
 *
 * To put back what was written costs some ms, so most transactions keep the engine once they write. But
 * their client may be waiting for the very one who waits for the engine: who has been idle makes room.
 *
 * Invariants:
 *   E1. A transaction that has written makes room at most once, unless it waits for a lock, or has done
 *       nothing for `IDLE_US`.
 *   E2. Every interleaving is one that PostgreSQL can produce. One at REPEATABLE READ is put back with the
 *       snapshot that it had (`snapshots.ts`). One that is SERIALIZABLE, or did what could come out
 *       differently without a sign (a subquery in a write, code that reads), makes room only when it is idle, and
 *       until it is back nobody else writes; or when it waits for a lock, and then all that it was told since has to
 *       be told again.
 *   E3. `now()` is constant within a transaction, however often it was taken off.
 *   E4. What PostgreSQL refuses to keep (deferred constraints that do not hold yet, temporary tables, changed
 *       tables) goes on as if nobody had asked, and keeps the engine until its end.
 *   E5. What E2 keeps apart until COMMIT meets there: a transaction holds its locks, and shows nothing, until
 *       its COMMIT is on the disk. Two that each write unless the other did both write.
 */
import { Code } from './stored-routines.ts'
import { Desk } from './session-state.ts'
import { Kept } from './prepared-transactions.ts'
import { type Executed, execute, executeUnlessItWaits, type Run, withoutWait } from './execute.ts'
import { Rules } from './interleaving-rules.ts'
import { placesOf, withPlaces } from './sequences.ts'
import { Snapshots } from './snapshots.ts'
import { CONFLICT, DEADLOCK, type Injected, raising } from './sql-error.ts'
import { traitsOf } from './classify-statement.ts'
import {
  type Answer,
  type Deed,
  type Done,
  printOf,
  type Turn,
  type Work,
} from './transaction-state.ts'

/**
 * What came of a statement: `busy` means that it was not executed, `lost` that the session is over, `yet` that it
 * commits, which takes time: it has done so when it is attempted again.
 */
export type Outcome =
  | { readonly answer: Answer }
  | { readonly error: unknown }
  | { readonly not: 'busy' | 'lost' | 'yet' }

/** Longer than an answer's way and that of the next statement, in µs: whoever is silent for so long is idle. */
export const IDLE_US = 20_000

/** The trace entry for a read-write race. */
export const RACE = 'a transaction writes, though others have written since it read'

const NOTHING: Answer = { rows: [], rowCount: 0 }
const BEGIN: Work = { text: 'begin', params: undefined }
const COMMIT: Work = { text: 'commit', params: undefined }
const ROLLBACK: Work = { text: 'rollback', params: undefined }

/** Gives the engine to whoever can have it. */
export class Engine {
  readonly #run: Run
  readonly #nowUs: () => number
  readonly #isInTransaction: () => boolean
  readonly #isGenerous: () => boolean
  readonly #note: (what: string) => void
  #owner: Turn | undefined
  readonly #code: Code
  readonly #snapshots: Snapshots
  /** Those whose locks PostgreSQL keeps while they are off. */
  readonly #kept: Kept
  readonly #rules: Rules
  /** Those whose next statement waits for a lock. */
  readonly #waiting = new Set<Turn>()
  #draws = 0
  readonly #races = new Races()
  readonly #desk: Desk

  constructor(options: {
    readonly run: Run
    readonly nowUs: () => number
    readonly isInTransaction: () => boolean
    /** Asked after each statement of a transaction that has written: whether it makes room all the same. */
    readonly isGenerous: () => boolean
    readonly note: (what: string) => void
  }) {
    this.#run = options.run
    this.#nowUs = options.nowUs
    this.#isInTransaction = options.isInTransaction
    this.#isGenerous = options.isGenerous
    this.#note = options.note
    this.#code = new Code(options.run)
    this.#desk = new Desk(options.run)
    this.#snapshots = new Snapshots(options.run)
    this.#kept = new Kept(options.run)
    this.#rules = new Rules(this.#code, this.#desk, this.#kept, this.#snapshots)
  }

  /**
   * The same, for a client: where its transaction could not be put back it hears of a deadlock, and can try again.
   * Both had what the other needed, for one of them had to leave the engine.
   */
  attemptOrRefuse(turn: Turn, work: Work): Outcome {
    const { hasOwnSavepoint } = turn
    const { commits } = traitsOf(work.text)
    const outcome = this.attempt(turn, work)
    const isUndone = 'not' in outcome && outcome.not === 'lost' && turn.state === 'none'
    if (!isUndone || turn.isLost || (hasOwnSavepoint && !commits)) return outcome
    this.#note('a transaction could not be put back, and hears of a deadlock')
    // A COMMIT that fails has ended it.
    if (!commits) this.#attempt(turn, BEGIN)
    return this.#refuse(turn, DEADLOCK)
  }

  /** Executes a statement of this session's, if it can be executed now. */
  attempt(turn: Turn, work: Work): Outcome {
    if (turn.isLost) return { not: 'lost' }
    if (turn.alone !== undefined)
      return attemptAlone(turn, work, (each) => this.#attempt(turn, each))
    return this.#attempt(turn, work)
  }

  #attempt(turn: Turn, work: Work): Outcome {
    if (this.#owner !== undefined && this.#owner !== turn) {
      const deferred = this.#defer(turn, work)
      if ('answer' in deferred || !this.makeRoom()) return deferred
    }
    this.#clearUp()
    if (this.#owner === undefined) this.#desk.giveTo(turn)
    const traits = traitsOf(work.text)
    const isCall = !traits.writes && !turn.isFailed && this.#code.isCalledBy(work.text)
    const writes = traits.writes || isCall
    const isAbandoned = turn.state === 'off' && traits.abandons
    if (!isAbandoned && this.#rules.hasToWait(turn, traits, writes)) return this.#defer(turn, work)
    if (turn.isCommitting || isAbandoned) return this.#finish(turn, work)
    // Behind others, he would have to see what they have committed.
    if (turn.isBehind && traits.isOfUser) return { not: 'lost' }
    if (turn.state === 'none' && this.#rules.meetsOthers(traits, work.text, writes)) {
      turn.alone = {}
      return this.attempt(turn, work)
    }
    if (traits.keepsSnapshot) this.#beginAgain(turn)
    if (turn.state === 'off' && !this.#putBack(turn)) return { not: 'lost' }
    if (traits.commits && this.#beginsToCommit(turn)) return { not: 'yet' }
    if (turn.isLost) return { not: 'lost' }
    if (turn.state === 'none' && traits.begins) turn.beganAtUs = this.#nowUs()
    turn.hasLooked ||= traits.looks
    const { hasWritten } = turn
    if (turn.state === 'open' && writes && !traits.claims && !hasWritten && !turn.isFailed) {
      turn.isSuspect = isCall
      this.#beginToWrite(turn)
    }
    const moment = writes || traits.calls ? { atUs: this.#nowUs(), draw: ++this.#draws } : {}
    const canGoBack = this.#isInTransaction() && !turn.isFailed && !traits.ends
    let outcome = this.#rules.mayWait(traits)
      ? executeUnlessItWaits(this.#run, work, moment, canGoBack)
      : execute(this.#run, work, moment)
    if (outcome === 'waits' && this.#rules.isNext(turn, traits)) {
      turn.isBehind = true
      outcome = execute(this.#run, withoutWait(work), moment)
    }
    if (outcome === 'waits') {
      // Who has not got his first lock has none that PostgreSQL would have to keep.
      turn.hasWritten = hasWritten
      return traits.ends ? { not: 'lost' } : this.#wait(turn, work)
    }
    this.#remember(turn, work, { outcome, moment, isCall })
    return outcome
  }

  /** True if nobody has the engine, or whoever had it has made room. */
  makeRoom(): boolean {
    return this.#owner === undefined || this.#takeOff(this.#owner)
  }

  /** Puts away what a session has left, before somebody reads who has none. To be called at rest. */
  tidy(): void {
    if (this.#owner === undefined) this.#desk.giveTo(undefined)
  }

  /** True if the statement calls a function that may write. */
  callsCode(text: string): boolean {
    return this.#code.isCalledBy(text)
  }

  /** Ends what is open of this session: its transaction is rolled back. */
  end(turn: Turn): void {
    if (this.#owner === turn) {
      this.#owner = undefined
      if (this.#isInTransaction()) this.#script('rollback')
    }
    this.#kept.leave(turn, this.#desk.end(turn))
    this.#over(turn)
    this.#waiting.clear()
    this.#clearUp()
  }

  /** The database is another one: nothing is open, and nothing is kept. */
  forget(): void {
    this.#kept.forget()
    this.#code.forget()
    this.#desk.forget()
    this.#snapshots.forget()
    this.#clearUp()
  }

  /** True if the session's next statement waits for somebody else's lock, which nobody has given back yet. */
  isWaiting(turn: Turn): boolean {
    return this.#waiting.has(turn)
  }

  /** Others have the engine; what opens a transaction or steers it need not wait for them. */
  #defer(turn: Turn, work: Work): Outcome {
    const { begins, steers, claims, isStrict, keepsSnapshot, looks } = traitsOf(work.text)
    const isFirst = turn.state === 'none' && begins
    if (!isFirst && (turn.state !== 'off' || !steers || claims)) return { not: 'busy' }
    if (isFirst) turn.beganAtUs = this.#nowUs()
    if (isStrict || turn.isFailed || (turn.keepsSnapshot && looks)) return { not: 'busy' }
    turn.keepsSnapshot ||= keepsSnapshot
    turn.state = 'off'
    turn.deeds.push({ work, moment: { atUs: turn.beganAtUs } })
    return { answer: NOTHING }
  }

  /** A transaction that says of itself, before it looks at anything, that it will keep to what it sees first. */
  #beginAgain(turn: Turn): void {
    if (turn.hasLooked) return
    turn.keepsSnapshot = true
    if (turn.state === 'none') return this.#snapshots.hold(turn)
    if (turn.state === 'off') return
    this.#script('rollback')
    this.#owner = undefined
    turn.state = 'off'
  }

  /** The transaction writes for the first time: from now on others may have to wait for it (E1). */
  #beginToWrite(turn: Turn): void {
    turn.hasWritten = true
    turn.places = placesOf(this.#run)
  }

  /** Somebody else has the lock that this statement needs: he can go on, and it is tried again later. */
  #wait(turn: Turn, work: Work): Outcome {
    const holdsAnything = this.#isInTransaction()
    const isDeadlock = this.#kept.hasOnly(this.#waiting) && !this.#desk.hasLockers
    if (holdsAnything && turn.isStrict) return this.#refuse(turn, CONFLICT)
    if (holdsAnything && isDeadlock) return this.#refuse(turn, DEADLOCK)
    this.#waiting.add(turn)
    // Who cannot leave the engine would keep out whom he waits for.
    if (holdsAnything && !this.#takeOff(turn, { waits: true })) return this.#refuse(turn, DEADLOCK)
    return this.#clearUp() ? this.#attempt(turn, work) : { not: 'busy' }
  }

  #refuse(turn: Turn, error: Injected): Outcome {
    const work = { text: raising(error), params: undefined }
    const outcome = execute(this.#run, work)
    this.#remember(turn, work, { outcome, moment: {}, isCall: false })
    return outcome
  }

  #remember(
    turn: Turn,
    work: Work,
    { outcome, ...how }: Omit<Done, 'answer'> & { readonly outcome: Executed },
  ): void {
    const traits = traitsOf(work.text)
    if (traits.changesTables) this.#code.forget()
    if ('answer' in outcome && this.#isInTransaction())
      turn.isFrail ||= this.#rules.decides(traits, work.text, traits.writes || how.isCall)
    const hasOvertaken = this.#races.isWonBy(turn, traits) || this.#rules.overtakes(turn, traits)
    if (traits.isOfUser && hasOvertaken) this.#note(RACE)
    if ('answer' in outcome) this.#desk.did(turn, work, this.#isInTransaction())
    turn.activeAtUs = this.#nowUs()
    if (this.#isInTransaction()) {
      this.#owner = turn
      turn.state = 'open'
      if ('answer' in outcome) turn.did(work, traits, { answer: outcome.answer, ...how })
      else this.#failed(turn)
      turn.isGenerous = turn.hasWritten && !turn.hasMadeRoom && this.#isGenerous()
      return
    }
    this.#owner = undefined
    if (turn.state !== 'none' || traits.locksSession) this.#waiting.clear()
    this.#over(turn)
  }

  #over(turn: Turn): void {
    if (this.#rules.frail === turn) this.#rules.frail = undefined
    this.#snapshots.release(turn)
    turn.clear()
  }

  /** A transaction that fails gives its locks back before it ends. */
  #failed(turn: Turn): void {
    turn.failed()
    this.#waiting.clear()
  }

  /** Takes a transaction off the engine, if it can go: `waits` says that it needs somebody else's lock. */
  #takeOff(owner: Turn, { waits } = { waits: false }): boolean {
    if (owner.stays || (owner.isFailed && owner.canGoBack)) return false
    if (owner.isSuspect && !holdsLocks(this.#run)) owner.hasOnlyRead()
    owner.isSuspect = false
    const isFrail = owner.isStrict || owner.isFrail
    const isIdle = this.#nowUs() - owner.activeAtUs > IDLE_US
    const isReady = waits || (!isFrail && (owner.isGenerous || !owner.hasWritten))
    if (!isReady && !isIdle) return false
    if (owner.keepsSnapshot && owner.hasLooked && !owner.isFailed)
      owner.snapshot ??= this.#snapshots.taken()
    const { hasWritten } = owner
    if (!hasWritten) this.#script('rollback')
    else if (!this.#keep(owner)) return owner.isLost
    owner.state = 'off'
    if (isFrail && !waits) this.#rules.frail = owner
    this.#races.left(owner)
    this.#owner = undefined
    this.#note(`a transaction that has ${hasWritten ? 'written' : 'only read'} makes room`)
    return true
  }

  /** Until its COMMIT is done, others go on, and do not see what it wrote (E5). */
  #beginsToCommit(turn: Turn): boolean {
    if (turn.isSuspect && !turn.isFailed && !holdsLocks(this.#run)) turn.hasOnlyRead()
    if (!turn.isFrail || turn.isFailed || turn.stays || turn.isStrict || !this.#keep(turn))
      return false
    turn.isCommitting = true
    turn.state = 'off'
    this.#owner = undefined
    return true
  }

  /** Ends a transaction that is off: what is kept of it is committed, or undone. */
  #finish(turn: Turn, work: Work): Outcome {
    if (turn.isBehind && this.#kept.committing.indexOf(turn) > 0) return { not: 'busy' }
    // Whoever prepared it may have been another role than the session's.
    this.#desk.giveTo(undefined)
    if (turn.isCommitting) this.#kept.commit(turn)
    else this.#kept.undo(turn)
    const outcome = execute(this.#run, work)
    this.#remember(turn, work, { outcome, moment: {}, isCall: false })
    return outcome
  }

  /** PostgreSQL keeps the locks of a transaction that is off the engine. False if it refuses to (E4). */
  #keep(owner: Turn): boolean {
    owner.isGenerous = false
    owner.hasMadeRoom = true
    try {
      this.#kept.take(owner)
      return true
    } catch {
      // That has undone it, and nobody has been here since.
      owner.stays = true
      owner.isLost = !this.#putBack(owner)
      return false
    }
  }

  /** False if what the transaction had done cannot be done again with the same answers. */
  #putBack(turn: Turn): boolean {
    this.#kept.undo(turn)
    if (this.#rules.frail === turn) this.#rules.frail = undefined
    if (turn.keepsSnapshot) this.#snapshots.hold(turn)
    const isSame = doAgain(this.#run, turn, this.#snapshots)
    this.#owner = isSame ? turn : undefined
    if (isSame) turn.state = 'open'
    else this.#over(turn)
    return isSame
  }

  /** Gives back what was kept for sessions that have ended, as soon as no transaction is in the way. */
  #clearUp(): boolean {
    if (this.#isInTransaction() || !(this.#kept.hasLeft || this.#snapshots.isLeft)) return false
    // Whoever is at the desk may be a role that must not.
    this.#desk.giveTo(undefined)
    this.#snapshots.clearUp()
    const areLocksGone = this.#kept.clearUp()
    if (areLocksGone) this.#waiting.clear()
    return areLocksGone
  }

  #script(text: string): void {
    this.#run({ text, params: undefined })
  }
}

/**
 * Runs an autocommit statement as BEGIN, the statement and COMMIT, so that other transactions can run
 * during its commit (E5). If a step has to wait, the next call resumes at that step.
 */
function attemptAlone(turn: Turn, work: Work, attempt: (work: Work) => Outcome): Outcome {
  const { alone = {} } = turn
  if (turn.state === 'none') attempt(BEGIN)
  if (alone.answer === undefined) {
    const outcome = attempt(work)
    if ('error' in outcome) attempt(ROLLBACK)
    if (!('answer' in outcome)) return outcome
    alone.answer = outcome.answer
  }
  const end = attempt(COMMIT)
  return 'answer' in end ? { answer: alone.answer } : end
}

/**
 * Replays a suspended transaction with its original clock, randomness, sequence values and snapshot.
 * If any result differs from the original, rolls back and returns false.
 */
function doAgain(run: Run, turn: Turn, snapshots: Snapshots): boolean {
  return withPlaces(run, turn.places, () => {
    if (turn.snapshot !== undefined) snapshots.write(turn.snapshot)
    return turn.deeds.every((deed) => {
      const isSame = comesToTheSame(run, deed)
      if (!isSame) run({ text: 'rollback', params: undefined })
      else if (turn.snapshot !== undefined && traitsOf(deed.work.text).keepsSnapshot)
        snapshots.read()
      return isSame
    })
  })
}

function comesToTheSame(run: Run, { work, moment, print, fails = false }: Deed): boolean {
  const outcome = execute(run, work, moment)
  if ('error' in outcome) return fails
  return !fails && (print === undefined || printOf(outcome.answer) === print)
}

const HOLDS = `
  select 1 from pg_locks l
  left join pg_class c on c.oid = l.relation
  left join pg_namespace n on n.oid = c.relnamespace
  where l.pid = pg_backend_pid() and (l.locktype = 'advisory'
     or l.locktype = 'relation' and l.mode <> 'AccessShareLock'
        and not coalesce(n.nspname = 'hf' and c.relname like 'inbox%', false))
  limit 1`

/** True if it holds more than read locks and claims. Asking costs as much as ten other statements. */
function holdsLocks(run: Run): boolean {
  return run({ text: HOLDS, params: [] }).rows.length > 0
}

/** Detects read-write races: a transaction reads, another one writes, and then the first one writes. */
class Races {
  /** Statements so far that wrote anything. */
  #writes = 0

  /** The transaction makes room. */
  left(turn: Turn): void {
    if (turn.hasRead) turn.writesBefore ??= this.#writes
  }

  /** A statement was executed. True if it was the end of a race. */
  isWonBy(turn: Turn, { writes }: { readonly writes: boolean }): boolean {
    if (!writes) {
      turn.hasRead = true
      return false
    }
    const { writesBefore } = turn
    const isWon = writesBefore !== undefined && writesBefore !== this.#writes
    turn.writesBefore = undefined
    this.#writes += 1
    return isWon
  }
}
