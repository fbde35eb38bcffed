/**
 * Moves and reverts the buckets of one service as faults.
 *
 * A move starts right after a handler's statement and includes that handler's bucket, because moving
 * an idle bucket would test little. A revert starts at a step of a move, in a second process that
 * takes the move over. Both are injection points, so they can be planned, shrunk and replayed.
 *
 * Invariants:
 *   injected-moves-are-bounded: A run has at most `MOVES_MAX` moves per fault window, and at most one waits for
 *     another.
 *   only-lasting-refusals-are-reported: A refusal is reported only if it persists without faults and without another
 *     move.
 */
import { isHoldfastError, type Move, type Mover } from 'holdfast/internal'
import type { Faults } from '../../kernel/faults/fault.ts'
import { randomFor } from '../../kernel/prng.ts'
import type { Operator } from './operator.ts'
import type { Ownership } from './ownership.ts'
import type { SimulatedShard } from './shard-plan.ts'

const MOVES_MAX = 6
const BACKLOG_MAX = 2

/** The most buckets in one move. */
const BUCKETS_MAX = 3

/** The first statements are likelier to start a move, so that short workloads get one too. */
const EARLY = { statements: 8, weight: 3 }

/** A deploy can add a projection just before the faults end. The refusal then lasts only until that is live. */
const AWAITS_PROJECTION = /the projection \S+ (?:has not started|is being built)/

/** The parts of a run that moves involve. */
export interface MoveNemesisOptions {
  readonly service: string
  readonly seed: number
  readonly faults: Faults
  readonly shards: readonly SimulatedShard[]
  readonly ownership: Ownership
  readonly mover: Operator
  readonly reverter: Operator
  /** True while something other than the service's own schema can explain a refusal. */
  readonly isDisturbed: () => boolean
  readonly onRefused: (detail: string) => void
}

/** Injects `shard-move` and `shard-revert` into one service. */
export class MoveNemesis {
  readonly #options: MoveNemesisOptions
  /** The buckets that handlers have used. */
  readonly #used = new Set<number>()
  /** The steps of moves that have been injection points. */
  readonly #steps = new Set<string>()
  #window = { firstOrdinal: 0, statements: 0, steps: 0, moves: 0 }

  constructor(options: MoveNemesisOptions) {
    this.#options = options
  }

  /** May start to move a bucket that a handler is using. */
  onBucketUsed(bucket: number): void {
    const { service, faults, shards, mover } = this.#options
    this.#used.add(bucket)
    const window = this.#currentWindow()
    const ordinal = window.firstOrdinal + window.statements++
    if (shards.length < 2 || window.moves >= MOVES_MAX || mover.backlog >= BACKLOG_MAX) return
    const weight = window.statements <= EARLY.statements ? EARLY.weight : 1
    if (!faults.maybeInject('shard-move', service, ordinal, weight)) return
    window.moves += 1
    const name = `shard-move:${service}#${ordinal}`
    mover.submit({
      name,
      begin: async (each) => this.#start(each, name, bucket),
      onProgress: (move) => this.#onProgress(move),
    })
  }

  #currentWindow(): { firstOrdinal: number; statements: number; steps: number; moves: number } {
    const { firstOrdinal } = this.#options.faults
    if (firstOrdinal !== this.#window.firstOrdinal)
      this.#window = { firstOrdinal, statements: 0, steps: 0, moves: 0 }
    return this.#window
  }

  async #start(mover: Mover, name: string, bucket: number): Promise<Move | undefined> {
    const { seed, shards, ownership, reverter, isDisturbed, onRefused } = this.#options
    const source = ownership.holderOf(bucket)
    const others = shards.filter((shard) => shard !== source)
    const to = others[Math.floor(randomFor(seed, `${name} target`) * others.length)]?.name ?? ''
    const neighbors = [...this.#used].filter(
      (each) => each !== bucket && ownership.holderOf(each) === source,
    )
    const count = Math.floor(randomFor(seed, `${name} buckets`) * BUCKETS_MAX)
    const buckets = [bucket, ...neighbors.slice(0, count)]
    const wasDisturbed = isDisturbed() || reverter.backlog > 0
    try {
      return await mover.start({ buckets, to, actor: 'simulator', reason: name })
    } catch (error) {
      if (!isHoldfastError(error, 'HF_MOVE_REFUSED') || wasDisturbed || isDisturbed()) throw error
      if (AWAITS_PROJECTION.test(error.detail)) throw error
      onRefused(error.detail)
      return undefined
    }
  }

  #onProgress({ id, step, status }: Move): void {
    const { service, faults, reverter } = this.#options
    const key = `${id} ${step} ${status}`
    if (this.#steps.has(key) || status === 'reverting' || status === 'reverted') return
    this.#steps.add(key)
    const window = this.#currentWindow()
    const ordinal = window.firstOrdinal + window.steps++
    if (reverter.backlog > 0 || !faults.maybeInject('shard-revert', service, ordinal)) return
    const name = `shard-revert:${service}#${ordinal}`
    reverter.submit({ name, begin: async (mover) => revert(mover, id, name) })
  }
}

/** A revert is refused if a later move has taken the buckets, which leaves nothing to do. */
async function revert(mover: Mover, id: string, reason: string): Promise<Move | undefined> {
  try {
    return await mover.revert(id, { actor: 'simulator', reason })
  } catch (error) {
    if (isHoldfastError(error, 'HF_MOVE_REFUSED')) return undefined
    throw error
  }
}
