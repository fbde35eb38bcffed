/**
 * The same failure with one client and one fault: the shortest story that there is.
 *
 * Intuition: a fault goes by its number at its place, `lost-answer:orders>payments#8`, and if seven clients
 * stay at home the eighth answer is the first. So the others cannot simply be left out. Instead one client is
 * let in without any fault, which tells where faults like those could strike, and each of these is tried.
 *
 * Invariants:
 *   O1. Without the fault the run of the one client passes: what is left of it beside the failing one.
 *   O2. At most `CLIENTS_TRIED * (1 + MOMENTS_MAX)` runs, and none once `EVENTS_MAX` is passed; then the whole load
 *       in the place of the client, with bounds of its own.
 *   O3. Of several seeds with the same violation, the later ones try only what the earlier ones did not, and have
 *       half as many events each time: what passed in one seed mostly passes in the next.
 */
import type { System } from 'holdfast/internal'
import { kindOf, placesOf } from '../faults/coverage.ts'
import type { SeedResult, SimulateWith, Violation } from '../options.ts'
import { simulateEach } from '../simulate.ts'

/** Clients that are tried: they do different things, but seldom more than these. */
const CLIENTS_TRIED = 3

/** Moments of one client that are tried. */
const MOMENTS_MAX = 40

/** Kinds that strike at any time, and the one that does so at a moment which can be planned. */
const PLANNED_AS: Readonly<Record<string, string>> = {
  partition: 'one-way-partition',
  flapping: 'one-way-partition',
}

/** Events that these runs of a first seed may take together: a fraction of a second. */
const EVENTS_MAX = 5_000

/** The same for the whole load, and where that is the only client: then there is hardly another way. */
const EVENTS_OF_ALL_MAX = { beside: 2_500, alone: 12_000 }

/** Moments of the whole load that are tried for each kind. */
const MOMENTS_OF_ALL = 12

/** What was tried of one violation, in whichever seed (O3). */
export class Tried {
  /** Seeds that were begun. */
  seeds = 0
  readonly #moments = new Set<string>()

  /** True for a moment of the nth client that nobody tried yet; from then on it is known. */
  isNew(nth: number, moment: string): boolean {
    const { size } = this.#moments
    return this.#moments.add(`${nth} ${moment}`).size > size
  }
}

/** A failing run of one client, and the same without the fault. */
export interface OneClient {
  /** `undefined` for the whole load. */
  readonly client: number | undefined
  readonly fault: string
  readonly failing: SeedResult
  readonly passing: SeedResult
  readonly runs: number
}

/** Finds one client who fails the same by one fault like these, the likeliest of which comes first. */
export async function ofOneClient(
  system: System,
  options: SimulateWith,
  {
    faults,
    clients,
    isSame,
    tried,
  }: {
    readonly faults: readonly string[]
    /** How many there are. */
    readonly clients: number
    readonly isSame: (violation: Violation) => boolean
    readonly tried: Tried
  },
): Promise<OneClient | undefined> {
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
  const share = 2 ** -tried.seeds
  tried.seeds += 1
  for (const [nth, client] of spread(clients).entries()) {
    const isAll = client === undefined
    if (isAll) events = 0
    const eventsMax =
      share * (isAll ? EVENTS_OF_ALL_MAX[clients < 2 ? 'alone' : 'beside'] : EVENTS_MAX)
    if (events > eventsMax) continue
    // oxlint-disable-next-line no-await-in-loop -- one after another: the first is enough.
    const passing = await run(client, [])
    if (passing === undefined || passing.violations.length > 0) continue
    const moments = isAll ? momentsOfProcesses : momentsLike
    for (const moment of moments(faults, passing.occasions)) {
      if (events > eventsMax) break
      if (!tried.isNew(nth, moment)) continue
      // oxlint-disable-next-line no-await-in-loop -- as above.
      const failing = await run(client, [moment])
      if (failing?.violations.some(isSame) === true)
        return { client, fault: moment, failing, passing, runs }
    }
  }
  return undefined
}

/** The first client, the last one, and one between them, and then all together. */
function spread(clients: number): readonly (number | undefined)[] {
  if (clients < 2) return [undefined]
  const last = clients - 1
  const some = [...new Set([0, last, Math.floor(last / 2)])].slice(0, CLIENTS_TRIED)
  return [...some, undefined]
}

/**
 * Where a process could have died, or fallen asleep, in the middle of something, spread over the whole run. What
 * harms several clients, or a service that nobody asks, is mostly that.
 */
function momentsOfProcesses(
  faults: readonly string[],
  occasions: readonly string[],
): readonly string[] {
  const kinds = ['pause', 'crash'].filter((kind) => faults.some((name) => kindOf(name) === kind))
  const lists = kinds.map((kind) => occasions.filter((name) => kindOf(name) === kind))
  return Array.from({ length: MOMENTS_OF_ALL }, (_, round) =>
    lists.flatMap((list) => list[Math.floor(((round + 0.5) * list.length) / MOMENTS_OF_ALL)] ?? []),
  ).flat()
}

/** Where faults of these kinds could strike these places: the first moment of each, and then the next. */
function momentsLike(faults: readonly string[], occasions: readonly string[]): readonly string[] {
  // What struck in the middle of something says more than what came at any time.
  const inTheMiddle = faults.filter((name) => / (?:sending|at commit)#/.test(name))
  const wanted = new Set([...inTheMiddle, ...faults].flatMap(kindsAtPlaces))
  const found = Map.groupBy(occasions, (name) =>
    kindsAtPlaces(name).find((each) => wanted.has(each)),
  )
  const lists = [...wanted].flatMap((each) => [found.get(each) ?? []])
  const rounds = Array.from({ length: MOMENTS_MAX }, (_, round) =>
    lists.flatMap((list) => list[round] ?? []),
  )
  return rounds.flat().slice(0, MOMENTS_MAX)
}

/** `lost-answer orders>payments`: once for each place. */
function kindsAtPlaces(fault: string): readonly string[] {
  const kind = PLANNED_AS[kindOf(fault)] ?? kindOf(fault)
  // Which instance of a service does the work is another in each run.
  return placesOf(fault).map((place) => `${kind} ${place.replaceAll(/-\d+\b/g, '')}`)
}
