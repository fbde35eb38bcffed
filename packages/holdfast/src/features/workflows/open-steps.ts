/**
 * Finds out what a workflow's function would do with the steps that it has left open.
 *
 * A promise does not say who awaits it, and a step can be several async helpers away from the `Promise.race` that it
 * has lost. But a replay has no effects, so this module experiments on a spare one: it rejects an open step, and
 * observes where the rejection arrives. The step has lost if that is a `Promise.race`, `any` or `all` that has already
 * settled, and nothing else reacts. Without that evidence, a step goes on as it would in JavaScript.
 *
 * To observe the combinators, it wraps them while an experiment runs. The wrappers change neither results nor the order
 * of microtasks. A function that awaits one step at a time never needs an experiment. See ADR 0114.
 */
import { drainMicrotasks, watchPromises } from '../../base/world/index.ts'
import { currentContext, type WorkflowScope } from '../../telemetry/index.ts'
import type { Journal } from './journal.ts'
import { PRETENDED_FAILURE, Replay, type ReplaySource } from './replay.ts'

/** How many fallbacks an experiment follows, if the function catches each rejection and asks for another step. */
const FALLBACKS_MAX = 100

/** The experiment for one step. */
interface Probe {
  isLost: boolean
  /** For each settled combinator that the rejection has reached, what had settled it. */
  readonly arrivals: Pick<Probe, 'isLost'>[]
}

/** The inputs of a combinator that has settled without an experiment have lost. */
const BY_FUNCTION = { isLost: true } as const

interface Combinator {
  settledBy?: Pick<Probe, 'isLost'>
}

/** What one execution of a function has done with promises. */
class Observation {
  probe: Probe | undefined
  /** Each unsettled input of a combinator, with the latest combinator that it was passed to. */
  readonly inputs = new Map<unknown, Combinator>()
  /** Each promise that the function has created, with the promises that were derived from it. */
  readonly promises = new Map<Promise<unknown>, Set<Promise<unknown>>>()

  /** Calls a combinator. In an experiment it rejects as soon as any input settles, so that the rejection travels on. */
  combine(real: Function, inputs: readonly unknown[]): Promise<unknown> {
    const { promise, resolve, reject } = Promise.withResolvers()
    const combinator: Combinator = {}
    // A combinator creates its result with the constructor on which it is called.
    function Result(executor: (...settlers: unknown[]) => void): Promise<unknown> {
      executor(resolve, reject)
      return promise
    }
    Result.resolve = (value: unknown) => Promise.resolve(value)
    Reflect.apply(real, Result, [inputs])
    whenSettled(promise, () => (combinator.settledBy ??= this.probe ?? BY_FUNCTION))
    for (const input of inputs) {
      this.inputs.set(input, combinator)
      whenSettled(input, () => {
        const isLatest = this.inputs.get(input) === combinator && this.inputs.delete(input)
        if (this.probe === undefined) return
        if (combinator.settledBy === undefined) reject(PRETENDED_FAILURE)
        else if (isLatest && combinator.settledBy !== this.probe)
          this.probe.arrivals.push(combinator.settledBy)
      })
    }
    return promise
  }
}

function whenSettled(value: unknown, react: () => unknown): void {
  Promise.resolve(value).then(react, react)
}

const observations = new WeakMap<WorkflowScope, Observation>()

function observationOf(scope: WorkflowScope): Observation {
  const observation = observations.get(scope) ?? new Observation()
  observations.set(scope, observation)
  return observation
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

/** Returns those of the named open steps that have lost, and that the function has not awaited again since. */
export async function findLostSteps(
  source: ReplaySource,
  journal: Journal,
  names: readonly string[],
): Promise<readonly string[]> {
  if (names.length === 0) return []
  return observingCombinators(async () => {
    const { inputs } = observationOf((await Replay.of(source, journal)).scope)
    if (![...inputs.values()].some(({ settledBy }) => settledBy !== undefined)) return []
    return observingPromises(async () => {
      const replay = await Replay.of(source, journal)
      const lost: string[] = []
      for (const name of names) if (await hasLost(replay, name)) lost.push(name)
      // The process must not see the rejections of an experiment.
      for (const promise of observationOf(replay.scope).promises.keys()) promise.catch(() => {})
      return lost
    })
  })
}

async function hasLost(replay: Replay, name: string): Promise<boolean> {
  const { ending, problem } = replay
  const probe: Probe = { isLost: false, arrivals: [] }
  observationOf(replay.scope).probe = probe
  let steps: readonly string[] = [name]
  for (
    let round = 0;
    round < FALLBACKS_MAX && steps.length > 0 && probe.arrivals.length === 0;
    round += 1
  )
    steps = await replay.pretend(steps, PRETENDED_FAILURE)
  const hasReacted =
    ending === undefined &&
    (steps.length > 0 || replay.ending !== undefined || replay.problem !== problem)
  probe.isLost =
    !hasReacted && probe.arrivals.length > 0 && probe.arrivals.every(({ isLost }) => isLost)
  return probe.isLost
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
