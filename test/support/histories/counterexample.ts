/**
 * Minimizes a non-linearizable history to a short counterexample, and formats it.
 *
 * Minimization has three steps. First, it keeps only the prefix up to the first completion that
 * cannot be linearized. Second, it keeps the shortest suffix of that prefix that fails from every
 * state the object could have been in. Third, it removes the read-only operations that the failure
 * does not depend on. The result is usually a few lines.
 *
 * Invariants:
 *   every-reduction-is-verified: Every reduction is verified by a search, so the counterexample is proven not to be
 *     linearizable.
 *   cutting-creates-no-violation: Cutting off the start or end of a history never creates a violation, because it only
 *     relaxes constraints. An operation in flight at the cut may or may not take effect, and the initial state may be
 *     any that the search reached.
 *   last-verified-counterexample-is-returned: If the budget runs out, the last verified counterexample is returned. It
 *     is larger but still valid.
 */
import type { SearchBudget } from './search-limits.ts'
import type { Model } from './model.ts'
import type { History, Operation } from './history.ts'
import { LinearizationSearch } from './search.ts'

/** A non-linearizable subhistory, with the operation whose completion the search never got past. */
export interface FailedPartition<Input, Output> {
  readonly key: string | undefined
  readonly operations: History<Input, Output>
  readonly furthest: Operation<Input, Output> | undefined
}

/** One operation of a counterexample, formatted for display. */
export interface Line {
  readonly process: string
  readonly invokedAt: number
  readonly completedAt: number | undefined
  readonly text: string
}

/** A set of operations that cannot be linearized. */
export interface Counterexample {
  /** The key of the object, if the model has several. */
  readonly key: string | undefined
  /**
   * The operations that cannot be linearized, in invocation order. The one that completes last
   * exposes the violation.
   */
  readonly operations: readonly Line[]
  /**
   * Operations that were already in flight or never completed. The violation exists whether or not
   * they took effect.
   */
  readonly optional: readonly Line[]
  /** The states that the object could have been in before these operations. */
  readonly before: readonly string[]
}

/** A window of a history that cannot be linearized from any of its possible initial states. */
interface HistoryWindow<State, Input, Output> {
  readonly required: History<Input, Output>
  readonly optional: History<Input, Output>
  readonly before: readonly State[]
}

/** Minimizes a non-linearizable subhistory as far as the budget allows. */
export function minimizeCounterexample<State, Input, Output>(
  model: Model<State, Input, Output>,
  failed: FailedPartition<Input, Output>,
  budget: SearchBudget,
): Counterexample {
  const prefix = shortestPrefix(model, failed, budget)
  const part = removeReads(model, shortestWindow(model, prefix, budget), budget)
  const toLine = (each: Operation<Input, Output>): Line => ({
    process: each.process,
    invokedAt: each.invokedAt,
    completedAt: each.completion?.at,
    text: model.describe(each),
  })
  return {
    key: failed.key,
    operations: part.required.toSorted((a, b) => a.invokedAt - b.invokedAt).map(toLine),
    optional: part.optional.map(toLine),
    before: part.before.map((state) => model.describeState?.(state) ?? model.identity(state)),
  }
}

/** Returns the prefix up to the first completion that cannot be linearized. */
function shortestPrefix<State, Input, Output>(
  model: Model<State, Input, Output>,
  { operations, furthest }: FailedPartition<Input, Output>,
  budget: SearchBudget,
): History<Input, Output> {
  const times = completionTimes(operations)
  const fails = (count: number): boolean => {
    const prefix = truncateAt(operations, times[count - 1] ?? Infinity)
    return isProvenNonLinearizable(model, prefix, [model.initial], budget)
  }
  // The search got past every earlier completion, so all shorter prefixes are linearizable.
  const fewest = Math.max(1, times.indexOf(furthest?.completion?.at ?? Infinity) + 1)
  const count = fails(fewest) ? fewest : findSmallest(fewest, times.length, fails)
  return truncateAt(operations, times[count - 1] ?? Infinity)
}

/** Returns the shortest suffix of a failing prefix that fails on its own. */
function shortestWindow<State, Input, Output>(
  model: Model<State, Input, Output>,
  prefix: History<Input, Output>,
  budget: SearchBudget,
): HistoryWindow<State, Input, Output> {
  const search = new LinearizationSearch(model, prefix, { budget })
  const isExplored = search.advance(Infinity) === 'impossible'
  const times = completionTimes(prefix)
  const windowOf = (count: number): HistoryWindow<State, Input, Output> => {
    const cut = times[times.length - count - 1]
    return cut === undefined
      ? splitAt(prefix, -Infinity, [model.initial])
      : splitAt(prefix, cut, search.statesAfter(cut))
  }
  const fails = (count: number): boolean => isViolation(model, windowOf(count), budget)
  if (!isExplored) return windowOf(times.length)
  let count = 1
  while (count < times.length && !fails(count)) count *= 2
  return windowOf(findSmallest(Math.floor(count / 2), Math.min(count, times.length), fails))
}

/**
 * Removes the read-only operations that the violation does not depend on. It tries large groups
 * first, because each attempt searches the whole window.
 */
function removeReads<State, Input, Output>(
  model: Model<State, Input, Output>,
  part: HistoryWindow<State, Input, Output>,
  budget: SearchBudget,
): HistoryWindow<State, Input, Output> {
  const isReadOnly = (each: Operation<Input, Output>): boolean => model.observes?.(each) === true
  let current = part
  let remaining = part.required.filter(isReadOnly)
  for (let size = remaining.length; size >= 1; size = Math.floor(size / 2)) {
    let offset = 0
    while (offset < remaining.length && budget.exhausted === undefined) {
      const dropped = new Set(remaining.slice(offset, offset + size))
      const smaller = {
        ...current,
        required: current.required.filter((each) => !dropped.has(each)),
      }
      if (isViolation(model, smaller, budget)) {
        current = smaller
        remaining = remaining.filter((each) => !dropped.has(each))
      } else offset += size
    }
  }
  return { ...current, optional: current.optional.filter((each) => !isReadOnly(each)) }
}

function isViolation<State, Input, Output>(
  model: Model<State, Input, Output>,
  { required, optional, before }: HistoryWindow<State, Input, Output>,
  budget: SearchBudget,
): boolean {
  const relaxed = optional.map((each) => ({ ...each, completion: undefined }))
  return isProvenNonLinearizable(model, [...required, ...relaxed], before, budget)
}

function isProvenNonLinearizable<State, Input, Output>(
  model: Model<State, Input, Output>,
  history: History<Input, Output>,
  starts: readonly State[],
  budget: SearchBudget,
): boolean {
  // With no initial states, `every` would be vacuously true.
  if (starts.length === 0) return false
  return starts.every((start) => {
    const search = new LinearizationSearch(model, history, { budget, start })
    const result = search.advance(Infinity)
    search.release()
    return result === 'impossible'
  })
}

/**
 * Returns the operations invoked up to `time`, and treats those that completed later as incomplete.
 */
function truncateAt<Input, Output>(
  history: History<Input, Output>,
  time: number,
): History<Input, Output> {
  return history
    .filter(({ invokedAt }) => invokedAt <= time)
    .map((each) => ((each.completion?.at ?? 0) > time ? { ...each, completion: undefined } : each))
}

/**
 * Returns the part of a history that follows the time `cut`. Operations that were invoked after the
 * cut and completed are required. Those that were in flight at the cut or never completed are
 * optional.
 */
function splitAt<State, Input, Output>(
  history: History<Input, Output>,
  cut: number,
  before: readonly State[],
): HistoryWindow<State, Input, Output> {
  const remaining = history.filter(
    ({ completion }) => completion === undefined || completion.at > cut,
  )
  const { required = [], optional = [] } = Object.groupBy(remaining, ({ invokedAt, completion }) =>
    invokedAt > cut && completion !== undefined ? 'required' : 'optional',
  )
  return { required, optional, before }
}

function completionTimes(history: History<unknown, unknown>): readonly number[] {
  const times = history.flatMap(({ completion }) =>
    completion === undefined ? [] : [completion.at],
  )
  return [...new Set(times)].toSorted((a, b) => a - b)
}

/**
 * Binary search for the smallest number in (`low`, `high`] that satisfies a monotonic predicate.
 */
function findSmallest(low: number, high: number, predicate: (count: number) => boolean): number {
  let [below, above] = [low, high]
  while (above - below > 1) {
    const middle = Math.floor((below + above) / 2)
    if (predicate(middle)) above = middle
    else below = middle
  }
  return above
}

/** Output limits, chosen so that a counterexample fits on one screen. */
const LINES_MAX = 40
const OPTIONAL_MAX = 6
const STATES_MAX = 8
const TEXT_MAX = 60

/**
 * Formats a counterexample as lines of text.
 */
export function describeCounterexample(part: Counterexample): readonly string[] {
  const { operations, before, optional } = part
  const last = operations.reduce<Line | undefined>(
    (latest, each) =>
      (each.completedAt ?? 0) > (latest?.completedAt ?? -Infinity) ? each : latest,
    undefined,
  )
  const keyPrefix = part.key === undefined || part.key === '' ? '' : `key ${part.key}: `
  const subject =
    operations.length === 1 ? 'this operation' : `these ${operations.length} operations`
  return [
    `${keyPrefix}${subject} cannot be linearized; possible earlier states: ${formatStates(before)}`,
    ...truncateLines(
      operations.map((each) => `  ${formatLine(each)}${each === last ? '  ← violation' : ''}`),
    ),
    ...(optional.length === 0 ? [] : [formatOptional(optional)]),
  ]
}

function formatLine(line: Line): string {
  const interval = `${line.invokedAt}–${line.completedAt ?? '?'}`
  return `${interval.padEnd(11)}  process ${line.process.padEnd(3)}  ${truncateText(line.text)}`
}

function formatStates(states: readonly string[]): string {
  const shown = states.slice(0, STATES_MAX).map(truncateText)
  const more = states.length - shown.length
  return more > 0 ? `${shown.join(', ')} or ${more} more` : shown.join(' or ')
}

function formatOptional(optional: readonly Line[]): string {
  const shown = optional
    .slice(0, OPTIONAL_MAX)
    .map((each) => `${truncateText(each.text)} (process ${each.process}, since ${each.invokedAt})`)
  const more = optional.length - shown.length
  return `  may have taken effect, but cannot explain the result: ${shown.join(', ')}${more > 0 ? ` and ${more} more` : ''}`
}

/** Omits lines from the middle, because the conflicting operations are at the two ends. */
function truncateLines(lines: readonly string[]): readonly string[] {
  const more = lines.length - LINES_MAX
  if (more <= 0) return lines
  const half = LINES_MAX / 2
  return [...lines.slice(0, half), `  and ${more} more`, ...lines.slice(-half)]
}

function truncateText(text: string): string {
  if (text.length <= TEXT_MAX) return text
  // Keep the end as well, because it is the most informative part of an appended string.
  return `${text.slice(0, TEXT_MAX / 2 - 1)}…${text.slice(-TEXT_MAX / 2)}`
}
