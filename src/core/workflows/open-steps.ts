/**
 * Finds out what a workflow's function would do with the steps that it has left open.
 *
 * A promise does not say who awaits it, and a step can be several async helpers away from the `Promise.race` that it
 * has lost. But a replay has no effects, so this module experiments on a spare one: it rejects an open step, and
 * observes where the rejection arrives. The step has lost if that is a `Promise.race`, `any` or `all` that has already
 * settled, and nothing else reacts. Without that evidence, a step goes on as it would in JavaScript.
 *
 * To observe the combinators, it wraps them while an experiment runs. The wrappers change neither results nor the order
 * of microtasks. A function that awaits one step at a time never needs an experiment.
 * `losers.ts` decides what follows from the findings (ADR 0114).
 */
import { drainMicrotasks, watchPromises } from '../base/world/promises.ts'
import { currentContext, type WorkflowScope } from '../telemetry/context.ts'
import type { Journal } from './journal.ts'
import {
  PRETENDED_FAILURE,
  PRETENDED_ROUNDS_MAX,
  Replay,
  type ReplaySource,
  StepPromise,
} from './replay.ts'

/** How a step has lost. */
export interface Loss {
  /** True for `Promise.race` and `Promise.any`, and false for a `Promise.all` that has failed. */
  readonly isRace: boolean
  /** The earlier steps of the helper that has asked for it. */
  readonly earlier: readonly string[]
}

/** What the rejection of a step has shown. `held` means that it has arrived nowhere, and nothing has reacted. */
type Finding = Loss | 'awaited' | 'held'

/** The experiment for one step. */
interface Probe {
  /** For each settled combinator that the rejection has reached, the one that the step has lost, if any. */
  readonly arrivals: (Combinator | undefined)[]
  lostAt?: Combinator | undefined
  /** The combinators that the function has called since the rejection. */
  calls: number
}

interface Combinator {
  readonly isRace: boolean
  /** The outcomes after which it was called and has settled. What has led to them belongs to no loser. */
  readonly causes: (string | undefined)[]
  settledBy?: Probe | 'function'
}

/** What one execution of a function has done with promises. */
class Observation {
  probe: Probe | undefined
  /** Counts how often experiments have rejected steps. */
  rounds = 0
  /** Each unsettled input of a combinator, with the latest combinator that it was passed to. */
  readonly inputs = new Map<unknown, Combinator>()
  /** Each promise that the function has created, with the promises that were derived from it. */
  readonly promises = new Map<Promise<unknown>, Set<Promise<unknown>>>()
  /** For the outcome that has completed a combinator, the other outcomes that the combinator has waited for. */
  readonly joins = new Map<string | undefined, readonly (string | undefined)[]>()
  readonly #scope: WorkflowScope

  constructor(scope: WorkflowScope) {
    this.#scope = scope
  }

  /** Calls a combinator. In an experiment it rejects as soon as any input settles, so that the rejection travels on. */
  combine(real: Function, inputs: readonly unknown[]): Promise<unknown> {
    const { promise, resolve, reject } = Promise.withResolvers()
    if (this.probe !== undefined && (this.probe.calls += 1) > PRETENDED_ROUNDS_MAX) return promise
    // A combinator creates its result with the constructor on which it is called.
    function Result(executor: (...settlers: unknown[]) => void): Promise<unknown> {
      executor(resolve, reject)
      return promise
    }
    Result.resolve = (value: unknown) => Promise.resolve(value)
    Reflect.apply(real, Result, [inputs])
    const combinator: Combinator = {
      isRace: !real.name.startsWith('all'),
      causes: [this.#scope.lastOutcome],
    }
    const calledInRound = this.rounds
    const joined: (string | undefined)[] = []
    let areAwaitedAgain: readonly (() => boolean)[] = []
    whenSettled(promise, () => {
      const { lastOutcome } = this.#scope
      combinator.settledBy = this.probe ?? 'function'
      if (this.probe !== undefined) return
      combinator.causes.push(lastOutcome)
      this.joins.set(lastOutcome, joined.concat(this.joins.get(lastOutcome) ?? []))
      areAwaitedAgain = inputs.map((input) => this.#watchUses(input))
    })
    for (const [index, input] of inputs.entries()) {
      this.inputs.set(input, combinator)
      whenSettled(input, () => {
        const { settledBy } = combinator
        const isLatest = this.inputs.get(input) === combinator && this.inputs.delete(input)
        if (this.probe === undefined) joined.push(this.#scope.lastOutcome)
        // An input that settles at once says nothing about the steps beside it.
        else if (this.rounds === calledInRound) return
        else if (settledBy === undefined) reject(PRETENDED_FAILURE)
        else if (!isLatest || settledBy === this.probe) return
        else if (settledBy !== 'function') this.probe.arrivals.push(settledBy.lostAt)
        else if (areAwaitedAgain[index]?.() !== true) this.probe.arrivals.push(combinator)
      })
    }
    return promise
  }

  /**
   * Returns a function that says whether a promise has been awaited since now. Call it once the promise has
   * settled.
   */
  #watchUses(input: unknown): () => boolean {
    if (input instanceof StepPromise) {
      const { uses } = input
      return () => input.uses > uses
    }
    const derived = (input instanceof Promise && this.promises.get(input)) || []
    const known = new Set(derived)
    return () => [...derived].some((each) => !known.has(each))
  }
}

function whenSettled(value: unknown, react: () => unknown): void {
  Promise.resolve(value).then(react, react)
}

const observations = new WeakMap<WorkflowScope, Observation>()

function observationOf(scope: WorkflowScope): Observation {
  return observations.getOrInsertComputed(scope, () => new Observation(scope))
}

/** Returns `undefined` unless the running code is a workflow's function. */
function currentObservation(): Observation | undefined {
  const scope = currentContext()?.workflowScope
  return scope === undefined || scope.step !== undefined ? undefined : observationOf(scope)
}

/** Returns a function that runs work with something installed. Concurrent callers share one installation. */
function sharing(install: () => () => void): <T>(work: () => Promise<T>) => Promise<T> {
  let users = 0
  let uninstall: (() => void) | undefined
  return async (work) => {
    if ((users += 1) === 1) uninstall = install()
    try {
      return await work()
    } finally {
      if ((users -= 1) === 0) uninstall?.()
    }
  }
}

function callCombinator(real: Function, self: unknown, [inputs]: [Iterable<unknown>]): unknown {
  return currentObservation()?.combine(real, [...inputs]) ?? Reflect.apply(real, self, [inputs])
}

const observingCombinators = sharing(() => {
  const originals = ['all', 'allSettled', 'any', 'race'].map((name): [string, Function] => [
    name,
    Reflect.get(Promise, name),
  ])
  for (const [name, real] of originals)
    Reflect.set(Promise, name, new Proxy(real, { apply: callCombinator }))
  return () => originals.forEach(([name, real]) => Reflect.set(Promise, name, real))
})

const observingPromises = sharing(() => {
  const settled = new WeakSet<Promise<unknown>>()
  const records = new WeakMap<Promise<unknown>, Set<Promise<unknown>>>()
  return watchPromises({
    init(promise, parent) {
      const observation = currentObservation()
      if (observation === undefined) return
      const derived = new Set<Promise<unknown>>()
      records.set(promise, derived)
      records.get(parent)?.add(promise)
      observation.promises.set(promise, derived)
    },
    settled(promise) {
      settled.add(promise)
      // V8 also names an async function's promise as the parent of what the function awaits, which settles before it.
      const derived = records.get(promise)
      for (const each of derived ?? []) if (settled.has(each)) derived?.delete(each)
    },
  })
})

/** For a running function, a spare replay that follows it, and the number of outcomes that this one has received. */
const followers = new WeakMap<Replay, { readonly replay: Replay; readonly received: number }>()

/**
 * Returns the inputs without which combinators have settled. The spare replay is kept, so that a function with many
 * parallel steps and no losers is replayed only once.
 */
async function findLostInputs(
  source: ReplaySource,
  journal: Journal,
  running: Replay,
): Promise<readonly unknown[]> {
  const { delivered } = journal
  const follower = followers.get(running)
  const replay = follower?.replay ?? (await Replay.of({ ...source, progress: undefined }, journal))
  for (const entry of delivered.slice(follower?.received ?? Infinity))
    await replay.deliver(entry, journal)
  followers.set(running, { replay, received: delivered.length })
  return [...observationOf(replay.scope).inputs]
    .filter(([, { settledBy }]) => settledBy)
    .map(([input]) => input)
}

/** Returns those of the named open steps that have lost, and that the function has not awaited again since. */
export async function findLostSteps(
  source: ReplaySource,
  journal: Journal,
  running: Replay,
  names: readonly string[],
): Promise<ReadonlyMap<string, Loss>> {
  const lost = new Map<string, Loss>()
  if (names.length === 0) return lost
  await observingCombinators(async () => {
    const inputs = await findLostInputs(source, journal, running)
    if (inputs.every((each) => each instanceof StepPromise && !names.includes(each.name))) return
    await observingPromises(async () => {
      for (const [name, first] of await rejectInTurn(source, journal, names)) {
        const isHeldWait = first === 'held' && running.requests.get(name)?.kind === 'wait'
        const finding = isHeldWait ? await rejectLast(source, journal, running, name) : first
        if (typeof finding === 'object') lost.set(name, finding)
      }
    })
  })
  return lost
}

/**
 * Repeats the experiment for a step whose rejection has arrived nowhere. A `finally` or a `catch` block that awaits
 * another open step may have held it back, so all the others are rejected first.
 */
async function rejectLast(
  source: ReplaySource,
  journal: Journal,
  running: Replay,
  name: string,
): Promise<Finding | undefined> {
  const others = running.open.map((each) => each.name).filter((each) => each !== name)
  return (await rejectInTurn(source, journal, [...others, name])).get(name)
}

/** Rejects open steps of one spare replay, one after another. */
async function rejectInTurn(
  source: ReplaySource,
  journal: Journal,
  names: readonly string[],
): Promise<ReadonlyMap<string, Finding>> {
  const replay = await Replay.of(source, journal)
  const findings = new Map<string, Finding>()
  for (const name of names) findings.set(name, await rejectStep(replay, name))
  // The process must not see the rejections of an experiment.
  for (const promise of observationOf(replay.scope).promises.keys()) promise.catch(() => {})
  return findings
}

async function rejectStep(replay: Replay, name: string): Promise<Finding> {
  const { ending, problem } = replay
  const probe: Probe = { arrivals: [], calls: 0 }
  const observation = observationOf(replay.scope)
  observation.probe = probe
  let steps: readonly string[] = [name]
  for (
    let round = 0;
    round < PRETENDED_ROUNDS_MAX && steps.length > 0 && probe.arrivals.length === 0;
    round += 1
  ) {
    observation.rounds += 1
    steps = await replay.pretend(steps, PRETENDED_FAILURE)
  }
  const hasReacted =
    ending === undefined &&
    (steps.length > 0 || replay.ending !== undefined || replay.problem !== problem)
  if (hasReacted || probe.arrivals.includes(undefined)) return 'awaited'
  probe.lostAt = probe.arrivals.at(-1)
  if (probe.lostAt === undefined) return 'held'
  const shared = ancestryOf(replay, probe.lostAt.causes)
  const earlier = [...ancestryOf(replay, [replay.causes.get(name)])].filter(
    (each) => !shared.has(each),
  )
  return { isRace: probe.lostAt.isRace, earlier }
}

/** Returns the named steps, and all steps whose outcomes have led to them. */
function ancestryOf(
  { causes, scope }: Replay,
  names: readonly (string | undefined)[],
): ReadonlySet<string> {
  const { joins } = observationOf(scope)
  const found = new Set(names.filter((each) => each !== undefined))
  for (const name of found)
    for (const each of [causes.get(name), ...(joins.get(name) ?? [])])
      if (each !== undefined) found.add(each)
  return found
}

/** Returns those of the named open sleeps after which the function would ask for another step. */
export async function findSleepsBeforeSteps(
  source: ReplaySource,
  journal: Journal,
  names: readonly string[],
): Promise<readonly string[]> {
  if (names.length === 0) return []
  return observingPromises(async () => {
    const replay = await Replay.of(source, journal)
    const found: string[] = []
    for (const name of names) if ((await replay.pretend([name])).length > 0) found.push(name)
    for (const promise of observationOf(replay.scope).promises.keys()) promise.catch(() => {})
    return found
  })
}

/** Returns the failed steps whose errors the function has neither caught nor thrown, because nothing awaits them. */
export async function findUnhandledSteps(
  source: ReplaySource,
  journal: Journal,
): Promise<readonly string[]> {
  return observingPromises(async () => {
    const replay = await Replay.of(source, journal)
    const unhandled = replay.failedSteps.filter((name) => !replay.isAwaited(name))
    for (const [promise, derived] of observationOf(replay.scope).promises)
      if (derived.size === 0)
        promise.catch((error: unknown) => unhandled.push(...replay.stepsBehind(error)))
    await drainMicrotasks()
    // V8 does not report every use of a promise, such as that by `for await`, so a second test has to agree.
    const confirmed: string[] = []
    for (const entry of journal.entries.filter(({ name }) => unhandled.includes(name))) {
      const without = journal.copy()
      without.set(entry, { delivery: { state: 'pending' } })
      if ((await Replay.of(source, without)).ending !== undefined) confirmed.push(entry.name)
    }
    return confirmed
  })
}
