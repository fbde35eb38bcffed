/**
 * Decides what each seed of a generated workload does: it explores once, and then attacks (ADR 0094).
 *
 * Invariants:
 *   C1. Every attack on a walk is handed out before the next walk starts.
 *   C2. Attacks on code that the corpus has not seen come first, and then those that were tried least.
 *   C3. A sequence that is handed out can be played without the campaign.
 *   C4. The corpus is bounded, and forgets attacks that its walks no longer have.
 */
import {
  type PlannedAttack,
  type SavedStep,
  selectSteps,
  type Sequence,
} from '../requests/sequence.ts'
import type { SeedResult } from './results.ts'

/** What one search leaves for the next. */
export interface Corpus {
  /** Of each walk, the steps that its new attacks need. */
  readonly walks: readonly (readonly SavedStep[])[]
  /** How often each attack has passed, by its key. */
  readonly passes: Readonly<Record<string, number>>
}

/** The next walk. */
export interface Exploration {
  /** The number of new walks before it. */
  readonly round: number
  /** The steps to start with, if it comes from the corpus. */
  readonly saved?: readonly SavedStep[]
  /** False if it only repeats `saved`. */
  readonly isExtended: boolean
}

interface Entry {
  readonly attack: PlannedAttack
  readonly walk: readonly SavedStep[]
  readonly steps: readonly SavedStep[]
  /** -1 if the corpus did not have the attack. */
  readonly passes: number
}

/** Starting the services is a large part of a run, so a seed carries out several attacks. */
const BATCH = { steps: 40, attacks: 24 }
const WALKS_MAX = 16
/** An attack that needs this many more steps is worth one rank less. */
const STEPS_PER_RANK = 200
const LAST = Number.MAX_SAFE_INTEGER

/** The state of one search. */
export class Campaign {
  readonly #saved: (readonly SavedStep[])[]
  readonly #earlierPasses: Corpus['passes']
  readonly #walks: (readonly SavedStep[])[] = []
  readonly #passes = new Map<string, number>()
  readonly #names = new Set<string>()
  #queue: Entry[] = []
  readonly #handedOut = new WeakMap<Sequence, readonly Entry[]>()
  #rounds = 0

  constructor({ walks, passes }: Corpus = { walks: [], passes: {} }) {
    this.#saved = [...walks]
    this.#earlierPasses = passes
  }

  /** True until the attacks on the first walks have all been handed out. */
  get isFirstPass(): boolean {
    return this.#rounds <= 1 && (this.#queue.length > 0 || this.#rounds === 0)
  }

  get corpus(): Corpus {
    return {
      walks: [...this.#walks, ...this.#saved].slice(0, WALKS_MAX),
      passes: Object.fromEntries(this.#passes),
    }
  }

  /** Returns the walks that have to precede the next attack. */
  takeExplorations(): readonly Exploration[] {
    if (this.#queue.length > 0) return []
    const round = this.#rounds++
    const saved = this.#saved.splice(0)
    if (saved.length === 0) return [{ round, isExtended: true }]
    return saved.map((steps, index) => ({ round, saved: steps, isExtended: index === 0 }))
  }

  /** Queues the attacks on a walk. Those of a saved walk are left out if an earlier one has them. */
  add(walk: readonly SavedStep[], attacks: readonly PlannedAttack[]): void {
    const queued = new Set(this.#queue.map(({ attack }) => attack.name))
    const entries = attacks
      .filter(({ name }) => !queued.has(name))
      .map((attack) => ({
        attack,
        walk,
        steps: selectSteps(walk, attack.stepIds),
        passes: this.#passes.get(attack.key) ?? this.#earlierPasses[attack.key] ?? -1,
      }))
    const kept = entries.filter(({ attack }) => !this.#names.has(attack.name))
    if (kept.length > 0)
      this.#walks.push(
        selectSteps(
          walk,
          kept.flatMap(({ attack }) => attack.stepIds),
        ),
      )
    for (const { attack, passes } of kept) {
      this.#names.add(attack.name)
      this.#passes.set(attack.key, Math.max(0, passes))
    }
    this.#enqueue(entries)
  }

  /** Returns the first attack together with others that fit in the same runs, or `undefined` if none is left. */
  take(): Sequence | undefined {
    const [first] = this.#queue
    if (first === undefined) return undefined
    const batch: Entry[] = []
    let steps = first.steps
    for (const entry of this.#queue) {
      if (entry.walk !== first.walk || entry.passes !== first.passes) continue
      const union = [...new Set([...steps, ...entry.steps])].toSorted(
        (one, other) => one.id - other.id,
      )
      const hasRoom =
        batch.length < BATCH.attacks && union.length <= Math.max(BATCH.steps, first.steps.length)
      const fits = hasRoom && areCompatible([...batch, entry], union)
      if (!fits && entry !== first && entry.attack.stage !== 'trace') continue
      batch.push(entry)
      steps = union
    }
    this.#queue = this.#queue.filter((entry) => !batch.includes(entry))
    const sequence = { steps, attacks: batch.map(({ attack }) => attack) }
    this.#handedOut.set(sequence, batch)
    return sequence
  }

  /** Takes note of how a sequence has ended. An attack whose steps behaved differently is repeated with all earlier writes. */
  record(sequence: Sequence, result: Pick<SeedResult, 'violations' | 'missedSteps'>): void {
    const entries = this.#handedOut.get(sequence) ?? []
    const [violation] = result.violations
    const blamed = entries.filter(
      ({ attack }) =>
        attack.stage === violation?.stage &&
        attack.stepIds.some((id) => violation.stepIds?.includes(id)),
    )
    for (const entry of entries) {
      const { key, stage, stepIds } = entry.attack
      const isMissed = stage !== 'faults' && stepIds.some((id) => result.missedSteps?.includes(id))
      const steps = isMissed ? widen(entry) : entry.steps
      const passes = this.#passes.get(key)
      // A failure is forgotten, so that the next search starts with it. The attacks beside it have not had their turn.
      if (violation && (blamed.length === 0 || blamed.includes(entry))) this.#passes.delete(key)
      else if (violation) this.#enqueue([entry])
      else if (steps.length > entry.steps.length) this.#enqueue([{ ...entry, steps, passes: LAST }])
      else if (passes !== undefined) this.#passes.set(key, passes + 1)
    }
  }

  #enqueue(entries: readonly Entry[]): void {
    // Of the widened attacks the longest comes first, because the others fit in its runs.
    const placeOf = ({ passes, attack, steps }: Entry): number =>
      passes === LAST ? -steps.length : attack.rank + steps.length / STEPS_PER_RANK
    this.#queue = [...this.#queue, ...entries].toSorted(
      (one, other) => one.passes - other.passes || placeOf(one) - placeOf(other),
    )
  }
}

function widen({ walk, attack: { stepIds } }: Entry): readonly SavedStep[] {
  const earlier = walk.filter(
    ({ id, outcome }) => outcome === 'effect' && id < Math.min(...stepIds),
  )
  return selectSteps(walk, [...stepIds, ...earlier.map(({ id }) => id)])
}

/** A step takes one attack in each stage, and no write may come between the steps of a race. */
function areCompatible(batch: readonly Entry[], steps: readonly SavedStep[]): boolean {
  const places = batch.flatMap(({ attack: { stage, mixesIds, stepIds } }) =>
    stepIds.map((id) => `${stage} ${mixesIds} ${id}`),
  )
  return (
    new Set(places).size === places.length &&
    batch.every(({ attack: { stepIds } }) =>
      steps.every(
        ({ id, outcome }) =>
          outcome !== 'effect' ||
          stepIds.includes(id) ||
          id < Math.min(...stepIds) ||
          id > Math.max(...stepIds),
      ),
    )
  )
}
