/**
 * Types that make the compiler name the field when a handler returns a wrong value, as `core/model/output-check.ts`
 * does for jobs.
 */
import type { FieldProblems, ReturnedBy } from '../../core/model/output-check.ts'
import type { WorkflowWatch } from '../../calls/model/streamed-output.ts'
import type { Refusal } from '../../calls/model/refusal.ts'

/**
 * `Expected`, unless a handler in `Actual` returns a wrong field. The branch for `never` exists so that
 * the compiler infers `Actual`. It is `unknown` in the compiler's first pass, which skips plain functions,
 * and which would otherwise already reject the result of `withPrepare`.
 */
export type CheckedHandlers<Expected, Actual> = unknown extends Actual
  ? Expected | object
  : [ProblemsOf<Expected, Actual>] extends [never]
    ? Expected
    : [Actual] extends [never]
      ? Actual
      : ValidHandlers<ProblemsOf<Expected, Actual>, ValidNames<Expected, Actual>>

/** `Expected` with a further member that is missing, so that the compiler prints `Problem` first. */
export type WithProblem<Expected, Problem extends string> = {
  readonly [K in keyof Expected | Problem]: K extends keyof Expected ? Expected[K] : never
}

/** Accepts any options. It exists so that the compiler infers their names. */
export type OptionNames<Names extends string> = [Names] extends [string]
  ? unknown
  : Record<Names, unknown>

/** It lacks the invalid handlers, so the compiler reports the first of them, and prints `Problems`. */
type ValidHandlers<Problems extends string, Names extends PropertyKey> = {
  readonly [K in Problems | Names]: object
}

type ValidNames<Expected, Actual> = {
  [K in keyof Actual]: [ProblemsOf<Expected, Actual, K>] extends [never] ? K : never
}[keyof Actual]

type ProblemsOf<Expected, Actual, Name = keyof Actual> = Name extends keyof Expected &
  keyof Actual &
  string
  ? OutputProblems<OutputOf<Expected[Name]>, OutputOf<Actual[Name]>, Name>
  : never

/** The handler of server-sent events returns one of several shapes, so this picks the one that was meant. */
type OutputProblems<Expected, Actual, Name extends string> = Actual extends Expected
  ? never
  : [EventOf<Expected>] extends [never]
    ? FieldProblems<Expected, Actual, `${Name}: output`>
    : [EventOf<Actual>] extends [never]
      ? `${Name}: return ${{ channel: string } extends Expected ? '{ channel: string }, watchJob() or ' : ''}watchWorkflow()`
      : FieldProblems<EventOf<Expected>, EventOf<Actual>, `${Name}: event`>

type EventOf<T> = T extends { toEvent(value: never): infer Event }
  ? Event
  : T extends WorkflowWatch<infer Chunk>
    ? Chunk
    : never

type OutputOf<Definition> = Exclude<ReturnedBy<Definition>, Refusal>
