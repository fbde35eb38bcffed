/**
 * Tries to reproduce a failure with one client and one fault, which gives the shortest possible
 * trace.
 *
 * A fault is identified by its sequence number at its target, as in
 * `response-loss:orders>payments#8`. Removing seven clients makes the eighth response the first, so
 * clients cannot simply be dropped. Instead, one client runs without faults to discover the
 * injection points, and each point that resembles an original fault is tried.
 *
 * Invariants:
 *   single-client-passes-without-fault: The single-client run passes without the fault, and is returned for comparison
 *     with the failing run.
 *   single-client-runs-are-bounded: There are at most `CLIENTS_TRIED * (1 + POINTS_MAX)` runs, and none after the
 *     budget is exceeded. The full workload is then tried in the same way, with its own limits.
 *   later-seeds-try-new-points: When several seeds have the same violation, each later seed tries only new injection
 *     points and has half the event budget, because a point that passed in one seed usually passes in the next.
 */
import type { System } from 'holdfast/internal'
import { kindOf, parseFaultTargets } from '../../kernel/faults/coverage.ts'
import type { SimulateOptionsWithEngine } from '../../run/options.ts'
import type { SeedResult } from '../../run/results.ts'
import type { Violation } from '../../checks/violation.ts'
import { simulateEach } from '../../run/simulate.ts'

/** The number of clients to try. Clients behave differently, but rarely in more ways than this. */
const CLIENTS_TRIED = 3

/** The maximum number of injection points to try for one client. */
const POINTS_MAX = 40

/**
 * Maps fault kinds that occur at arbitrary times to a similar kind that can be planned at an
 * injection point.
 */
const PLANNED_AS: Readonly<Record<string, string>> = {
  partition: 'one-way-partition',
  flapping: 'one-way-partition',
}

/** The total event budget for the first seed, which takes a fraction of a second. */
const EVENTS_MAX = 5_000

/** In a large system, the budget for one client is instead that of this many of its runs. */
const RUNS_MIN = 8

/**
 * The event budget for the full workload. It is larger if there is only one client, since few
 * alternatives remain.
 */
const FULL_WORKLOAD_EVENTS_MAX = { manyClients: 2_500, oneClient: 12_000 }

/** The number of injection points to try for each fault kind with the full workload. */
const FULL_WORKLOAD_POINTS = 12

/** The injection points that have been tried for one violation, across all seeds (later-seeds-try-new-points). */
export class TriedPoints {
  /** The number of seeds that have been started. */
  seeds = 0
  /** The first trial that failed only another check, which is often the same bug. */
  otherFailure: { readonly violation: Violation; readonly found: SingleClientResult } | undefined
  readonly #points = new Set<string>()

  /**
   * Records an injection point for the nth client, and returns true if it had not been tried
   * before.
   */
  markIfNew(nth: number, point: string): boolean {
    const { size } = this.#points
    return this.#points.add(`${nth} ${point}`).size > size
  }
}

/** A failing single-client run, and the same run without the fault. */
export interface SingleClientResult {
  /** The index of the client, or `undefined` for the full workload. */
  readonly client: number | undefined
  readonly fault: string
  readonly failing: SeedResult
  readonly passing: SeedResult
  readonly runs: number
}

/**
 * Finds one client and one fault that reproduce the violation. `faults` are the original ones, most
 * likely first.
 */
export async function findSingleClientFailure(
  system: System,
  options: SimulateOptionsWithEngine,
  {
    faults,
    clients,
    isSame,
    tried,
  }: {
    readonly faults: readonly string[]
    /** The number of clients in the workload. */
    readonly clients: number
    readonly isSame: (violation: Violation) => boolean
    readonly tried: TriedPoints
  },
): Promise<SingleClientResult | undefined> {
  let [runs, events] = [0, 0]
  const run = async (
    client: number | undefined,
    plan: readonly string[],
  ): Promise<SeedResult | undefined> => {
    runs += 1
    const only = client === undefined ? {} : { onlyClients: [client] }
    const all = { ...options, ...only, plan, keepTrace: true }
    const [result] = await simulateEach(system, all)
    events += result?.events ?? 0
    return result
  }
  const budgetRatio = 2 ** -tried.seeds
  tried.seeds += 1
  let clientEventsMax = EVENTS_MAX
  for (const [nth, client] of selectClients(clients).entries()) {
    const isFullWorkload = client === undefined
    if (isFullWorkload) events = 0
    const isSpent = (): boolean =>
      events >
      budgetRatio *
        (isFullWorkload
          ? FULL_WORKLOAD_EVENTS_MAX[clients < 2 ? 'oneClient' : 'manyClients']
          : clientEventsMax)
    if (isSpent()) continue
    const passing = await run(client, [])
    if (passing === undefined || passing.violations.length > 0) continue
    if (nth === 0 && !isFullWorkload)
      clientEventsMax = Math.max(EVENTS_MAX, RUNS_MIN * passing.events)
    const selectPoints = isFullWorkload ? selectProcessPoints : selectSimilarPoints
    for (const point of selectPoints(faults, passing.injectionPoints)) {
      if (isSpent()) break
      if (!tried.markIfNew(nth, point)) continue
      const failing = await run(client, [point])
      const [violation] = failing?.violations ?? []
      if (failing === undefined || violation === undefined) continue
      const found = { client, fault: point, failing, passing, runs }
      if (failing.violations.some(isSame)) return found
      tried.otherFailure ??= { violation, found }
    }
  }
  return undefined
}

/** Returns the first, last and middle clients, followed by `undefined` for the full workload. */
function selectClients(clients: number): readonly (number | undefined)[] {
  if (clients < 2) return [undefined]
  const last = clients - 1
  const some = [...new Set([0, last, Math.floor(last / 2)])].slice(0, CLIENTS_TRIED)
  return [...some, undefined]
}

/**
 * Selects points, evenly spaced over the run, at which a process could crash or pause during an
 * operation. These cause most failures that involve several clients or a service that receives no
 * requests.
 */
function selectProcessPoints(
  faults: readonly string[],
  injectionPoints: readonly string[],
): readonly string[] {
  const kinds = ['process-pause', 'crash'].filter((kind) =>
    faults.some((name) => kindOf(name) === kind),
  )
  const lists = kinds.map((kind) => injectionPoints.filter((name) => kindOf(name) === kind))
  return Array.from({ length: FULL_WORKLOAD_POINTS }, (_, round) =>
    lists.flatMap(
      (list) => list[Math.floor(((round + 0.5) * list.length) / FULL_WORKLOAD_POINTS)] ?? [],
    ),
  ).flat()
}

/**
 * Selects points with the same kinds and targets as `faults`, taking one of each combination per
 * round.
 */
function selectSimilarPoints(
  faults: readonly string[],
  injectionPoints: readonly string[],
): readonly string[] {
  // A fault that was injected during an operation is more informative than one at an arbitrary
  // time.
  const midOperation = faults.filter((name) => / (?:sending|at commit|as leader .*)#/.test(name))
  const keys = new Set([...midOperation, ...faults].flatMap(kindTargetKeys))
  const found = Map.groupBy(injectionPoints, (name) =>
    kindTargetKeys(name).find((each) => keys.has(each)),
  )
  const lists = [...keys].flatMap((each) => [found.get(each) ?? []])
  const rounds = Array.from({ length: POINTS_MAX }, (_, round) =>
    lists.flatMap((list) => list[round] ?? []),
  )
  return rounds.flat().slice(0, POINTS_MAX)
}

/** Returns a key such as `response-loss orders>payments` for each target of the fault. */
function kindTargetKeys(fault: string): readonly string[] {
  const kind = PLANNED_AS[kindOf(fault)] ?? kindOf(fault)
  // The instance number is removed, because a different instance may do the work in each run.
  return parseFaultTargets(fault).map((target) => `${kind} ${target.replaceAll(/-\d+\b/g, '')}`)
}
