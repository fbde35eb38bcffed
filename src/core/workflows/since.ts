/**
 * Finds the decisions of `w.since` with which a function fits a journal.
 *
 * The entry that records a decision is only a first guess. A release without the condition writes none, and ignores
 * those that exist. So the steps that a run has taken decide.
 *
 * Each name has one decision in a cycle. That is enough even in a loop that several releases have worked on, because a
 * release advances only a run whose whole journal it fits. A decision for each call would also accept journals that no
 * release can have written, and could skip or repeat a step that two conditions have moved. A loop whose later turns
 * are to adopt a change therefore gives each turn its own name, such as `moderate:${turn}`.
 */
import { hash } from 'node:crypto'

/** What `since` returns, by the name of its entry. */
export type Decisions = ReadonlyMap<string, boolean>

/** The part of a `Replay` that the search reads. */
interface Trial {
  readonly misfit: string | undefined
  readonly unreachedPositions: readonly number[]
  /** In the order of the calls. */
  readonly decisions: Decisions
}

/** Enough for every combination of six conditions that no stored step separates. */
const REPLAYS_MAX = 128

/** A long journal gets fewer replays, so that they read about this many entries together, but not less than a few. */
const LONG = { entriesMax: 128_000, replaysMin: 16 }

/** Some decisions with one of them reversed. They are copied only when they are tried, because a loop has many. */
type Alternative = () => Decisions

/**
 * Returns the first replay that fits and reaches every step, or else the best one.
 *
 * A replay fits without reaching the steps that a repair has detached, but they count here. Otherwise a repaired run
 * could take the other branch of a condition, and repeat an effect under another name.
 */
export async function searchDecisions<T extends Trial>(
  replay: (given: Decisions) => Promise<T>,
  entries: number,
): Promise<T> {
  let best = await replay(new Map())
  if (isComplete(best)) return best
  const tried = new Set([keyOf(best.decisions)])
  const queue = listAlternatives(best.decisions)
  const replaysMax = Math.min(Math.max(LONG.replaysMin, LONG.entriesMax / entries), REPLAYS_MAX)
  for (let next = queue.shift(); next && tried.size < replaysMax; next = queue.shift()) {
    const given = next()
    const key = keyOf(given)
    if (tried.has(key)) continue
    tried.add(key)
    const trial = await replay(given)
    if (isComplete(trial)) return trial
    if (isBetter(trial, best)) {
      best = trial
      queue.unshift(...listAlternatives(trial.decisions))
    } else queue.push(...listAlternatives(trial.decisions))
  }
  return best
}

function isComplete({ misfit, unreachedPositions }: Trial): boolean {
  return misfit === undefined && unreachedPositions.length === 0
}

function isBetter(one: Trial, other: Trial): boolean {
  const fits = one.misfit === undefined
  if (fits !== (other.misfit === undefined)) return fits
  const [own, others] = [one.unreachedPositions, other.unreachedPositions]
  if (!fits) return own.length < others.length
  // A replay that skips a detached step can reach later ones instead, so the earliest difference decides.
  const index = others.findIndex((position, at) => position !== own[at])
  return (own[index] ?? Infinity) > (others[index] ?? Infinity)
}

/** Reverses each decision in turn. The latest is first, because it is the closest to where the replay has stopped. */
function listAlternatives(decisions: Decisions): Alternative[] {
  return [...decisions]
    .slice(-REPLAYS_MAX)
    .toReversed()
    .map(
      ([name, decision]) =>
        () =>
          new Map(decisions).set(name, !decision),
    )
}

function keyOf(decisions: Decisions): string {
  return hash('sha256', JSON.stringify([...decisions]))
}
