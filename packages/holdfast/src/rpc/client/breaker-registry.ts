/**
 * The circuits of one operation: one for all its calls, or one for each class of them that was declared.
 *
 * Intuition: a service of ten shards of which one is dead fails every tenth call. One circuit for all either
 * never opens, so that the callers of that shard wait in vain, or opens for everybody. The shard is in the
 * input, and only the consumer knows where; so the edge may say it.
 *
 * Invariants:
 *   R1. What happens to the calls of one class moves no circuit of another.
 *   R2. At most `CLASSES_MAX` circuits: the class that was asked for longest ago makes room, and is closed
 *       when it comes again.
 */
import type { BreakerPolicy } from '../../model/index.ts'
import { Breaker } from '../../policy/index.ts'

/** Classes are shards or regions. Who takes one for each customer shall not fill the memory. */
export const CLASSES_MAX = 256

/** Finds the circuit of a call. */
export class Circuits {
  readonly #policy: BreakerPolicy
  readonly #common: Breaker
  /** In order of use; who was asked for last stands last. */
  readonly #byClass = new Map<string, Breaker>()

  constructor(policy: BreakerPolicy) {
    this.#policy = policy
    this.#common = new Breaker(policy)
  }

  /** The circuit for a call with this input, as its schema reads it. */
  of(input: unknown): Breaker {
    const { per } = this.#policy
    // The type of `per` is that of the operation's input, which the schema has checked.
    return per === undefined ? this.#common : this.#ofClass(per(input as never))
  }

  #ofClass(name: string): Breaker {
    const circuit = this.#byClass.get(name) ?? new Breaker(this.#policy)
    this.#byClass.delete(name)
    this.#byClass.set(name, circuit)
    const [oldest] = this.#byClass.keys()
    if (this.#byClass.size > CLASSES_MAX && oldest !== undefined) this.#byClass.delete(oldest)
    return circuit
  }
}
