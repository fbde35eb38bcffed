/**
 * The linearizability checker, which tests whether a history could come from an object that
 * executes one operation at a time.
 *
 * It looks for one instant within each operation's interval such that executing the operations in
 * that order gives the recorded outputs. Independent objects are checked separately, because a
 * history is linearizable if and only if each object's subhistory is.
 *
 * The searches for the objects take turns, and the number of steps per turn doubles in each round.
 * One expensive object therefore cannot use up the budget and hide a simple violation in another.
 *
 * Invariants:
 *   verdicts-are-proven: 'linearizable' and 'not linearizable' are proven. If a limit is reached first, the verdict is
 *     'unknown'.
 *   incomplete-is-not-failed: An operation without a completion is never treated as failed.
 *   verdict-ignores-input-order: The verdict does not depend on the order of the operations in the input.
 *
 * Source: Herlihy & Wing, Linearizability (1990), which also proves locality. See search.ts for the
 * search algorithm.
 */
import { SearchBudget, type Limits } from './search-limits.ts'
import {
  type FailedPartition,
  type Counterexample,
  minimizeCounterexample,
} from './counterexample.ts'
import type { Model } from './model.ts'
import { type History, validateHistory } from './history.ts'
import { LinearizationSearch } from './search.ts'

/** The result of a linearizability check. */
export type Linearizability =
  | { readonly verdict: 'linearizable'; readonly operations: number; readonly steps: number }
  | {
      readonly verdict: 'not linearizable'
      readonly part: Counterexample
      readonly operations: number
      readonly steps: number
    }
  | {
      readonly verdict: 'unknown'
      /** The limit that was reached. */
      readonly bound: 'steps' | 'bytes'
      /** A description of the limit, including its value. */
      readonly reason: string
      readonly operations: number
      readonly steps: number
    }

/** The number of steps that each object gets in the first round. Most histories need no more. */
const FIRST_SLICE_STEPS = 4_096

/**
 * Checks whether a history is linearizable. `limits` bounds time and memory, and minimizing a
 * counterexample may use the same amount again.
 * @throws RangeError if the history is malformed.
 * @example
 * const history = [
 *   { process: 'a', invokedAt: 0, input: { f: 'write', value: 1 },
 *     completion: { at: 1, output: null } },
 *   { process: 'b', invokedAt: 2, input: { f: 'read' }, completion: { at: 3, output: null } },
 * ] as const
 * checkLinearizable(register, history).verdict // 'not linearizable'
 */
export function checkLinearizable<State, Input, Output>(
  model: Model<State, Input, Output>,
  history: History<Input, Output>,
  limits: Limits = {},
): Linearizability {
  validateHistory(history)
  const budget = new SearchBudget(limits)
  const violation = findViolation(model, history, budget)
  const stats = { operations: history.length, steps: budget.steps }
  if (violation !== undefined)
    return {
      verdict: 'not linearizable',
      part: minimizeCounterexample(model, violation, new SearchBudget(limits)),
      ...stats,
    }
  if (budget.exhausted === undefined) return { verdict: 'linearizable', ...stats }
  return { verdict: 'unknown', bound: budget.exhausted, reason: budget.describe(), ...stats }
}

/**
 * Returns the first subhistory found not to be linearizable, or `undefined` if there is none or the
 * budget runs out.
 */
function findViolation<State, Input, Output>(
  model: Model<State, Input, Output>,
  history: History<Input, Output>,
  budget: SearchBudget,
): FailedPartition<Input, Output> | undefined {
  let active = [...partitionHistory(model, history)].map(([key, operations]) => ({
    key,
    operations,
    search: new LinearizationSearch(model, operations, { budget }),
  }))
  for (
    let steps = FIRST_SLICE_STEPS;
    active.length > 0 && budget.exhausted === undefined;
    steps *= 2
  ) {
    const unfinished: typeof active = []
    for (const part of active) {
      const result = part.search.advance(steps)
      if (result === 'unfinished') unfinished.push(part)
      else part.search.release()
      if (result === 'impossible') return { ...part, furthest: part.search.furthest }
    }
    active = unfinished
  }
  return undefined
}

function partitionHistory<Input, Output>(
  model: Pick<Model<never, Input, Output>, 'partition'>,
  history: History<Input, Output>,
): ReadonlyMap<string | undefined, History<Input, Output>> {
  return Map.groupBy(history, ({ input }) => model.partition?.(input))
}
