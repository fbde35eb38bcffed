/**
 * A backtracking search for a linearization of one object's operations.
 *
 * The search linearizes one candidate at a time and backtracks when the model rejects all
 * candidates. Two paths that linearize the same operations and reach the same state have the same
 * continuations, so the second is pruned. This memoization lets most real histories finish in
 * milliseconds despite the factorial number of orders.
 *
 * The set of linearized operations is represented by the front (see timeline.ts) and a bit set of
 * the pending operations. Everything that completed before the front is linearized, and nothing
 * invoked after it can be. A configuration, which is this set plus the model's state, therefore
 * takes a few machine words regardless of the history's length.
 *
 * Invariants:
 *   linearization-respects-real-time: An operation is linearized only after every operation that completed before its
 *     invocation.
 *   incomplete-operations-are-optional: An operation without a completion may be linearized at any time after its
 *     invocation, or never.
 *   search-is-exhaustive: The search is exhaustive: 'impossible' means that no linearization exists from `start`.
 *   search-is-deterministic: The search is deterministic: its steps do not depend on time, memory addresses or
 *     randomness.
 *
 * Sources: Wing & Gong, Testing and Verifying Concurrent Objects (1993), with the memoization from
 * Lowe, Testing for Linearizability (2017).
 *
 * Rejected alternative: trying incomplete operations in invocation order, as Knossos and Porcupine
 * do. Each incomplete operation would double the remaining work.
 */
import type { SearchBudget } from './search-limits.ts'
import type { Model } from './model.ts'
import type { History, Operation } from './history.ts'
import { NONE, Timeline } from './timeline.ts'
import { TupleSet } from './tuple-set.ts'

/**
 * The result of a search. It is 'unfinished' if the steps given to `advance` or the budget ran out.
 */
export type SearchResult = 'possible' | 'impossible' | 'unfinished'

/** A sentinel that is not a valid operation index. */
const NO_OPERATION = -1

/** An operation's invocation entry, completion entry and slot in the bit set. */
interface PendingOperation {
  readonly invocation: number
  readonly completion: number
  readonly slot: number
}

/**
 * The estimated overhead of storing a state, apart from its identity string: one map entry and one
 * array element.
 */
const STATE_BYTES = 96

/** Searches for an order of one object's operations that the model allows. */
export class LinearizationSearch<State, Input, Output> {
  readonly #model: Model<State, Input, Output>
  readonly #history: History<Input, Output>
  readonly #budget: SearchBudget
  readonly #timeline: Timeline
  readonly #visited: TupleSet
  readonly #identities = new Map<string, number>()
  /** The distinct states, indexed by state number. */
  readonly #states: State[] = []
  /** The cursor position of each linearized operation, in order. */
  readonly #linearized: number[] = []
  readonly #isLinearized: Uint8Array
  readonly #isReadOnly: Uint8Array
  /** Holds `[front, state, ...bits]` for each depth. Depth d starts at index d * width. */
  readonly #configurations: Int32Array
  readonly #width: number
  readonly #next: Int32Array
  #completionsLeft: number
  #cursor = NONE
  #furthest = NONE
  #bytes = 0

  constructor(
    model: Model<State, Input, Output>,
    all: History<Input, Output>,
    options: { readonly budget: SearchBudget; readonly start?: State },
  ) {
    this.#model = model
    // A read-only operation without a completion cannot affect the result.
    const history = all.filter(
      (each) => each.completion !== undefined || model.observes?.(each) !== true,
    )
    this.#history = history
    this.#budget = options.budget
    this.#timeline = new Timeline(history)
    this.#width = 2 + Math.ceil(this.#timeline.slotCount / 32)
    this.#visited = new TupleSet(this.#width, options.budget)
    this.#isLinearized = new Uint8Array(history.length)
    this.#isReadOnly = Uint8Array.from(history, (each) => (model.observes?.(each) === true ? 1 : 0))
    this.#next = new Int32Array(this.#width)
    this.#completionsLeft = history.length - this.#timeline.incomplete.length
    this.#configurations = this.#reserveConfigurations()
    this.#configurations[0] = this.#timeline.frontAfter(NONE)
    this.#configurations[1] = this.#internState(
      options.start === undefined ? model.initial : options.start,
    )
    this.#cursor = this.#timeline.after(NONE)
  }

  /** Continues the search for at most `stepsMax` steps. */
  advance(stepsMax: number): SearchResult {
    for (let steps = 0; this.#completionsLeft > 0;) {
      if (this.#budget.exhausted !== undefined) return 'unfinished'
      const operation = this.#nextCandidate()
      if (operation === undefined) {
        if (!this.#backtrack()) return 'impossible'
        continue
      }
      if (steps++ >= stepsMax || !this.#budget.trySpendStep()) return 'unfinished'
      if (!this.#tryLinearize(operation)) this.#advanceCursor()
    }
    return 'possible'
  }

  /** The linearization that was found. It omits incomplete operations that are not needed. */
  get order(): readonly Operation<Input, Output>[] {
    return this.#linearized.flatMap(
      (cursor) => this.#history[this.#operationAtCursor(cursor)] ?? [],
    )
  }

  /** The operation whose completion no path got past, or `undefined` before the first dead end. */
  get furthest(): Operation<Input, Output> | undefined {
    return this.#furthest === NONE ? undefined : this.#operationOf(this.#furthest)
  }

  /**
   * Returns every state that the search reached after linearizing all operations completed by
   * `time`, and before any operation invoked later took effect.
   */
  statesAfter(time: number): readonly State[] {
    const numbers = new Set<number>()
    const later = this.#invokedAfter(time)
    if (this.#completesAfter(this.#timeline.frontAfter(NONE), time)) numbers.add(0)
    this.#visited.forEach((tuples, offset) => {
      const front = tuples[offset] ?? NONE
      const isLinearized = ({ invocation, completion, slot }: PendingOperation): boolean =>
        isBefore(completion, front) ||
        (isBefore(invocation, front) && isMarked(tuples, offset, slot))
      if (this.#completesAfter(front, time) && !later.some(isLinearized))
        numbers.add(tuples[offset + 1] ?? 0)
    })
    return this.#states.filter((_, number) => numbers.has(number))
  }

  /**
   * Returns the operations invoked after `time`, up to the first completion among them. Operations
   * invoked even later are omitted, because they can be linearized only after the one that
   * completed.
   */
  #invokedAfter(time: number): readonly PendingOperation[] {
    const { operationAt, isCompletion, invocationOf, completionOf, slotOf } = this.#timeline
    const later: PendingOperation[] = []
    for (let entry = 1; entry < operationAt.length; entry += 1) {
      const operation = operationAt[entry] ?? 0
      if ((this.#history[operation]?.invokedAt ?? 0) <= time) continue
      if (isCompletion[entry] === 1) break
      const [invocation = NONE, completion = NONE, slot = 0] = [
        invocationOf,
        completionOf,
        slotOf,
      ].map((table) => table[operation])
      later.push({ invocation, completion, slot })
    }
    return later
  }

  /** Releases the memory of the visited configurations to the budget. */
  release(): void {
    this.#visited.clear()
    this.#budget.release(this.#bytes)
    this.#bytes = 0
  }

  #completesAfter(front: number, time: number): boolean {
    return (this.#operationOf(front)?.completion?.at ?? Infinity) > time
  }

  #operationOf(entry: number): Operation<Input, Output> | undefined {
    return entry === NONE ? undefined : this.#history[this.#timeline.operationAt[entry] ?? 0]
  }

  #stateOf(number: number): State | undefined {
    return this.#states[number]
  }

  get #front(): number {
    return this.#configurations[this.#linearized.length * this.#width] ?? NONE
  }

  get #stateNumber(): number {
    return this.#configurations[this.#linearized.length * this.#width + 1] ?? 0
  }

  /**
   * Returns the operation at a cursor. Cursors past the last entry refer to the incomplete
   * operations.
   */
  #operationAtCursor(cursor: number): number {
    const { operationAt, incomplete } = this.#timeline
    return operationAt[cursor] ?? incomplete[cursor - operationAt.length] ?? NO_OPERATION
  }

  /**
   * Moves the cursor to the next candidate: first the invocations before the front, then the
   * incomplete operations invoked before it.
   */
  #nextCandidate(): number | undefined {
    const { operationAt, isCompletion, invocationOf } = this.#timeline
    if (isCompletion[this.#cursor] === 0) return this.#operationAtCursor(this.#cursor)
    if (this.#cursor < operationAt.length) this.#cursor = operationAt.length
    for (; ; this.#cursor++) {
      const operation = this.#operationAtCursor(this.#cursor)
      if (operation === NO_OPERATION || (invocationOf[operation] ?? 0) > this.#front)
        return undefined
      if (this.#isLinearized[operation] === 0) return operation
    }
  }

  /** Advances the cursor by one position. */
  #advanceCursor(): void {
    const isOnList = this.#cursor < this.#timeline.operationAt.length
    this.#cursor = isOnList ? this.#timeline.after(this.#cursor) : this.#cursor + 1
  }

  /** Linearizes the operation if the model allows it and the resulting configuration is new. */
  #tryLinearize(index: number): boolean {
    const operation = this.#history[index]
    const state = this.#stateOf(this.#stateNumber)
    if (operation === undefined || state === undefined) return false
    const after = this.#model.step(state, operation)
    if (after === undefined) return false
    const number = this.#internState(after)
    // An incomplete operation that changes nothing can be omitted from any linearization.
    if (operation.completion === undefined && number === this.#stateNumber) return false
    this.#writeNext(index, number)
    if (!this.#visited.add(this.#next)) return false
    this.#linearize(index)
    return true
  }

  #linearize(operation: number): void {
    this.#isLinearized[operation] = 1
    this.#linearized.push(this.#cursor)
    this.#configurations.set(this.#next, this.#linearized.length * this.#width)
    if (this.#timeline.completionOf[operation] !== NONE) {
      this.#timeline.remove(operation)
      this.#completionsLeft--
    }
    this.#cursor = this.#timeline.after(NONE)
  }

  /**
   * Backtracks to the most recent step that has alternatives. Returns false if the search is
   * exhausted.
   */
  #backtrack(): boolean {
    this.#furthest = Math.max(this.#furthest, this.#front)
    for (
      let cursor = this.#linearized.pop();
      cursor !== undefined;
      cursor = this.#linearized.pop()
    ) {
      const operation = this.#operationAtCursor(cursor)
      this.#undoLinearize(operation)
      this.#cursor = cursor
      this.#advanceCursor()
      // Linearizing a read-only operation as early as possible is always safe, so its alternatives
      // are skipped.
      if (this.#isReadOnly[operation] === 0) return true
    }
    return false
  }

  #undoLinearize(operation: number): void {
    this.#isLinearized[operation] = 0
    if (this.#timeline.completionOf[operation] === NONE) return
    this.#timeline.restore(operation)
    this.#completionsLeft++
  }

  /**
   * Computes the configuration after linearizing `operation`. The front advances if it is this
   * operation's completion.
   */
  #writeNext(operation: number, stateNumber: number): void {
    const { completionOf, slotOf } = this.#timeline
    const front = this.#front
    const isAtFront = completionOf[operation] === front
    const start = this.#linearized.length * this.#width
    this.#next.set(this.#configurations.subarray(start, start + this.#width))
    this.#next[0] = isAtFront ? this.#timeline.frontAfter(front) : front
    this.#next[1] = stateNumber
    if (!isAtFront) this.#mark(slotOf[operation] ?? 0, 1)
    else this.#unmarkUpTo(this.#next[0] ?? NONE, front)
  }

  /**
   * Clears the bits of operations that completed between the old and the new front, since they are
   * no longer pending.
   */
  #unmarkUpTo(front: number, previousFront: number): void {
    const { isCompletion, operationAt, slotOf } = this.#timeline
    const end = front === NONE ? operationAt.length : front
    for (let entry = previousFront + 1; entry < end; entry++)
      if (isCompletion[entry] === 1) this.#mark(slotOf[operationAt[entry] ?? 0] ?? 0, 0)
  }

  #mark(slot: number, value: 0 | 1): void {
    const word = 2 + (slot >>> 5)
    const bit = 1 << (slot & 31)
    this.#next[word] = value === 1 ? (this.#next[word] ?? 0) | bit : (this.#next[word] ?? 0) & ~bit
  }

  #internState(state: State): number {
    const identity = this.#model.identity(state)
    const known = this.#identities.get(identity)
    if (known !== undefined) return known
    const bytes = STATE_BYTES + 2 * identity.length
    if (this.#budget.tryReserve(bytes)) this.#bytes += bytes
    const number = this.#states.push(state) - 1
    this.#identities.set(identity, number)
    return number
  }

  #reserveConfigurations(): Int32Array {
    const length = (this.#history.length + 1) * this.#width
    const isReserved = this.#budget.tryReserve(4 * length)
    if (isReserved) this.#bytes += 4 * length
    return new Int32Array(isReserved ? length : this.#width)
  }
}

/**
 * Returns true if `entry` precedes `front`. NONE means the end of the list for `front`, and a
 * missing completion for `entry`.
 */
function isBefore(entry: number, front: number): boolean {
  return entry !== NONE && (front === NONE || entry < front)
}

function isMarked(tuples: Int32Array, offset: number, slot: number): boolean {
  return ((tuples[offset + 2 + (slot >>> 5)] ?? 0) & (1 << (slot & 31))) !== 0
}
