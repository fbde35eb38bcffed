/**
 * The least that still fails: a failing seed without the faults, the clients, the operations and the
 * lengths that it does not need.
 *
 * Intuition: a seed decides each fault by its own name, so taking one out moves no other. A run with
 * half of the faults either still fails, and the other half is forgotten, or it does not, and the next
 * part is tried.
 *
 * Invariants:
 *   K1. What is left fails the same check as the whole did. Where the whole passes now, there is nothing left.
 *   K2. At most `RUNS_MAX` runs; and once the faults are few, at most `EVENTS_MAX` events more. Whoever
 *       is not done by then gives what is smallest so far.
 *   K3. Clients and operations are left out only if what remains passes without faults: a check that
 *       counts them would fail for want of them. Where no fault is needed, all stay if it fails with no
 *       client at all.
 *   K4. What fails only because time is short does not count: the last run has as much as the whole had, or
 *       minutes in which so much happens in vain that more of them would change nothing.
 *   K5. What is seen at once is not waited for until the end, but for half as long again as it took in the whole.
 */
import type { Duration, System } from 'holdfast/internal'
import { kindOf } from '../faults/coverage.ts'
import { minimal, type Try } from './ddmin.ts'
import type { SeedResult, SimulateWith, Violation, ViolationKind } from '../options.ts'
import { Attempt, isAlike, upTo } from './trial-runner.ts'
import { ofOneClient, Tried } from './single-client.ts'
import { CLIENTS_MAX, type Part, writeToken } from './repro-token.ts'

/** Events that the finer steps after the search for faults may take. */
const EVENTS_MAX = 8_000

/** Events that the search for one fault may take, and that for several. */
const EVENTS_OF_ONE_MAX = 10_000
const EVENTS_OF_MANY_MAX = 60_000

/** How often a length may be halved, the most ambitious first. */
const HALVINGS: readonly number[] = [6, 3, 1]

/** What needs no more than this is small. */
export const FAULTS_SMALL = 3

/** From so many faults on, their kinds are tried first. */
const FAULTS_MANY = 10

/** Kinds of fault that are often enough by themselves, those first that leave the sender in doubt. */
const GUILTY_OFTEN: readonly string[] = [
  'lost-answer',
  'crash',
  'reset',
  'connection-lost',
  'duplicate',
  'loss',
  'jump',
  'delay',
  'one-way-partition',
]

/** Wrong clocks harm nobody, unless a bug is about time: all of them are tried together. */
const OF_CLOCKS: ReadonlySet<string> = new Set(['skew', 'jump'])

/** Kinds of fault that last. */
const LASTING: ReadonlySet<string> = new Set([
  'crash',
  'delay',
  'dns-flip',
  'failover',
  'flapping',
  'jump',
  'one-way-partition',
  'partition',
  'pause',
  'replica-lag',
  'slow-link',
  'slow-statement',
])

/** What is waited for until the end of a run: minutes in which nothing new happens (K4). */
const WAITED_FOR: ReadonlySet<ViolationKind> = new Set(['eventually', 'unsettled'])
const CALM_OF_HASTE = '60s' as const
const CALM_OF_PATIENCE = '150s' as const
const CALM_IN_FULL = '600s' as const

/** What is seen when it happens, so that nothing after it matters. */
const SEEN_AT_ONCE: ReadonlySet<ViolationKind> = new Set([
  'always',
  'ledger',
  'uncaught',
  'escape',
  'handler',
])
const SOON_AFTER = 1.5

/** Whoever only waits does less in `CALM_OF_PATIENCE`. To wait to the end costs little then. */
const EVENTS_OF_WAITING_MAX = 10_000

/** Faults of one violation that are tried alone. */
const ALONE_MAX = 16

/** Everything, but for the faults. */
const WHOLE = { halvings: {}, clients: undefined, operations: undefined }

/** The least of a failing seed. */
export interface Shrunk extends Part {
  readonly seed: number
  /** What was shrunk. */
  readonly violation: Violation
  /** How many faults the whole seed had. */
  readonly faultsBefore: number
  /** True if each remaining fault was shown to be needed. False if the search ran out of budget first. */
  readonly isMinimal: boolean
  readonly runs: number
  readonly token: string
  /** The shrunk run, with its trace. */
  readonly result: SeedResult
  /** The same without its last fault, or its last client, if that passes. */
  readonly passing: SeedResult | undefined
  /** Another check that failed on the way, with the fewest faults: one mistake breaks several. */
  readonly aside: Violation | undefined
}

/** Shrinks a violation that `options` gave. `undefined` if it does not come again. */
export async function shrink(
  system: System,
  options: SimulateWith,
  violation: Violation,
): Promise<Shrunk | undefined> {
  const search = new Search(system, options, violation)
  return (await search.byOne()) ?? search.byMany()
}

/** The search for the least of one violation. */
export class Search {
  readonly violation: Violation
  readonly #system: System
  readonly #options: SimulateWith
  readonly #attempt: Attempt
  readonly #tried: Tried
  readonly #isHasty: boolean

  constructor(
    system: System,
    options: SimulateWith,
    violation: Violation,
    /** Of the same violation in other seeds. */
    tried: Tried = new Tried(),
  ) {
    this.#system = system
    this.#tried = tried
    this.#options = { ...options, seeds: [violation.seed] }
    this.violation = violation
    const hasty = hastened(this.#options, violation)
    this.#isHasty = hasty !== this.#options
    this.#attempt = new Attempt(system, cut(hasty, violation), violation)
  }

  /** Shrinks it if no fault is needed, or only one, or a few wrong clocks: most bugs are like that. */
  async byOne(): Promise<Shrunk | undefined> {
    const { faults } = this.violation
    this.#attempt.boundEvents(EVENTS_OF_ONE_MAX)
    if ((await this.#involved([])) !== undefined) return this.#finished([])
    const clocks = SEEN_AT_ONCE.has(this.violation.kind) ? await this.#ofClocks() : undefined
    if (clocks?.length === 1) return this.#finished(clocks)
    const ofOne = await this.#ofOneClient(suspects(faults))
    if (ofOne !== undefined || faults.length === 0) return ofOne
    for (const fault of suspects(faults).slice(0, ALONE_MAX)) {
      // oxlint-disable-next-line no-await-in-loop -- one after another: the first is enough.
      if ((await this.#involved([fault])) !== undefined) return this.#finished([fault])
    }
    return clocks && this.#finished(clocks)
  }

  /** Shrinks it, however many faults it needs. */
  async byMany(): Promise<Shrunk | undefined> {
    const { faults } = this.violation
    this.#attempt.boundEvents(EVENTS_OF_MANY_MAX)
    const enough = await kindThatIsEnough(faults, this.#involving)
    return this.#finished(await minimal(enough ?? faults, this.#involving))
  }

  /** The least of the wrong clocks, where those alone are enough. */
  async #ofClocks(): Promise<readonly string[] | undefined> {
    const all = this.violation.faults.filter((name) => OF_CLOCKS.has(kindOf(name)))
    const clocks = all.length === 0 ? undefined : await this.#involved(all)
    const least = clocks && (await minimal(clocks, this.#involving))
    return least !== undefined && least.length <= FAULTS_SMALL ? least : undefined
  }

  readonly #involving: Try<string> = async (some) => this.#involved(some)

  async #involved(faults: readonly string[]): Promise<readonly string[] | undefined> {
    return this.#attempt.involved({ ...WHOLE, faults })
  }

  async #finished(faults: readonly string[]): Promise<Shrunk | undefined> {
    const attempt = this.#attempt
    attempt.boundEvents(EVENTS_MAX)
    const few = { ...WHOLE, faults }
    const isMinimal = attempt.isMinimal(few)
    const fewer = { ...few, clients: await fewerClients(attempt, few) }
    const short = { ...fewer, halvings: await shorter(attempt, fewer) }
    const part = { ...short, operations: await fewerOperations(attempt, short) }
    const result = await attempt.again(part)
    if (result === undefined) return undefined
    const { seed } = this.violation
    const shrunk = {
      ...part,
      seed,
      violation: this.violation,
      token: writeToken(seed, part, this.#options.plan === undefined ? 'drawn' : 'planned'),
      result,
      passing: await attempt.passing(part),
      aside: attempt.aside,
      faultsBefore: this.violation.faults.length,
      isMinimal,
      runs: attempt.runs,
    }
    return this.#isHasty ? this.#inFull(shrunk) : shrunk
  }

  async #ofOneClient(faults: readonly string[]): Promise<Shrunk | undefined> {
    const { runs, clients: count, aside } = this.#attempt
    if (faults.length === 0 || this.#options.plan !== undefined) return undefined
    const { violation } = this
    const isSame = (each: Violation): boolean => isAlike(each, violation)
    const found = await ofOneClient(this.#system, this.#options, {
      faults,
      clients: count,
      isSame,
      tried: this.#tried,
    })
    if (found === undefined) return undefined
    const clients = found.client === undefined ? undefined : [found.client]
    const part = { ...WHOLE, faults: [found.fault], clients }
    return {
      ...part,
      seed: violation.seed,
      violation,
      token: writeToken(violation.seed, part, 'planned'),
      result: found.failing,
      passing: found.passing,
      aside,
      faultsBefore: violation.faults.length,
      isMinimal: true,
      runs: runs + found.runs,
    }
  }

  /** The same with more time, or else what is found if nobody is hasty (K4). */
  async #inFull(shrunk: Shrunk): Promise<Shrunk | undefined> {
    const within = (calm: Duration): SimulateWith => ({ ...this.#options, calm })
    const again = async (calm: Duration): Promise<SeedResult | undefined> =>
      new Attempt(this.#system, within(calm), this.violation).again(shrunk)
    const patient = await again(CALM_OF_PATIENCE)
    const isBusy = patient !== undefined && patient.events > EVENTS_OF_WAITING_MAX
    const result = isBusy ? patient : await again(CALM_IN_FULL)
    return result === undefined
      ? shrink(this.#system, within(CALM_IN_FULL), this.violation)
      : { ...shrunk, result }
  }
}

/** The same with less time for whatever is waited for, which passes in minutes without anything new (K4). */
export function hastened(options: SimulateWith, { kind }: Violation): SimulateWith {
  const isHasty = WAITED_FOR.has(kind) && options.calm === undefined
  return isHasty ? { ...options, calm: CALM_OF_HASTE } : options
}

/** The same, until what was seen at once has come about or does not come any more (K5). */
function cut(options: SimulateWith, { kind, atMs }: Violation): SimulateWith {
  return SEEN_AT_ONCE.has(kind) ? { ...options, untilMs: atMs * SOON_AFTER } : options
}

/**
 * The faults in the order in which they are tried alone: one of each kind, and then the next of each. Kinds
 * that are often guilty come first, and of each kind the latest, for a run ends soon after what broke it.
 */
function suspects(faults: readonly string[]): readonly string[] {
  const ofKind = Map.groupBy(faults.toReversed(), kindOf)
  const kinds = [...new Set([...GUILTY_OFTEN, ...ofKind.keys()])]
  const rounds = faults.map((_, round) => kinds.flatMap((kind) => ofKind.get(kind)?.[round] ?? []))
  return rounds.flat()
}

/**
 * The faults of one kind, if they fail without the others. Few bugs need two kinds, and all faults of the
 * right kind fail far more often than as many of any.
 */
async function kindThatIsEnough(
  faults: readonly string[],
  involved: Try<string>,
): Promise<readonly string[] | undefined> {
  if (faults.length < FAULTS_MANY) return undefined
  const byKind = Map.groupBy(faults, kindOf)
  for (const kind of GUILTY_OFTEN) {
    const some = byKind.get(kind)
    // oxlint-disable-next-line no-await-in-loop -- one after another: the first is enough.
    const found = some && (await involved(some))
    if (found !== undefined) return found
  }
  return undefined
}

async function fewerClients(attempt: Attempt, part: Part): Promise<Part['clients']> {
  const count = Math.min(attempt.smallest?.clients ?? 0, CLIENTS_MAX)
  if (count < 2) return undefined
  const all = upTo(count)
  const isFaultless = part.faults.length === 0
  if (isFaultless && (await attempt.fails({ ...part, clients: [] }))) return undefined
  const fails = async (clients: readonly number[]): Promise<boolean> => {
    if (clients.length === 0) return false
    const some = { ...part, clients }
    return isFaultless ? attempt.fails(some) : attempt.failsByFaults(some)
  }
  const less = await minimal(all, async (some) => ((await fails(some)) ? some : undefined))
  return less.length === all.length ? undefined : less
}

async function shorter(attempt: Attempt, part: Part): Promise<Part['halvings']> {
  let halvings: Part['halvings'] = {}
  for (const name of part.faults.filter((each) => LASTING.has(kindOf(each)))) {
    for (const times of HALVINGS) {
      const tried = { ...halvings, [name]: times }
      // oxlint-disable-next-line no-await-in-loop -- one after another: the first is enough.
      if (!(await attempt.fails({ ...part, halvings: tried }))) continue
      halvings = tried
      break
    }
  }
  return halvings
}

/** Where no fault is needed, K3 cannot be judged, and all operations stay. */
async function fewerOperations(attempt: Attempt, part: Part): Promise<Part['operations']> {
  if (part.faults.length === 0) return undefined
  let [enough, tooFew]: [number | undefined, number] = [undefined, 0]
  let next = Math.floor((attempt.smallest?.operations ?? 0) / 2)
  while (next > tooFew && next !== enough) {
    const less = { ...part, operations: next }
    // oxlint-disable-next-line no-await-in-loop -- what is tried next depends on what failed.
    if (await attempt.failsByFaults(less)) enough = next
    else tooFew = next
    next = Math.floor((tooFew + (enough ?? attempt.smallest?.operations ?? 0)) / 2)
  }
  return enough
}
