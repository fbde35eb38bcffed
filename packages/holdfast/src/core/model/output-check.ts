/**
 * Types that make the compiler name the field when a handler or a job returns a wrong value.
 *
 * The compiler's own message prints the handler's whole signature several times before it gets to the
 * field. These types only replace that message. If they find no field, the ordinary check applies.
 */
import type { JobReturn } from './jobs/job-context.ts'
import type { Refusal } from './handler.ts'
import type { AttemptEnding } from './attempt-ending.ts'
import type { FieldMustBeJson } from './sendable.ts'
import type { WorkflowWatch } from '../../calls/model/streamed-output.ts'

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

/**
 * Accepts any options, unless `run` returns a wrong result. It then rejects `name`, because the compiler prints
 * the rejected value first, and that one is short. The branch for `never` exists so that it infers `Run`.
 */
export type CheckedRun<Result, Run> = unknown extends Run
  ? unknown
  : [Run] extends [never]
    ? { readonly run: Run }
    : (() => Run) extends () => (context: never) => JobReturn<Result>
      ? unknown
      : [ResultProblems<Result, OutputOf<Run>>] extends [never]
        ? unknown
        : { readonly name: ResultProblems<Result, OutputOf<Run>> }

type ResultProblems<Expected, Actual> = FieldProblems<Expected, Actual, 'run: result'>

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

type OutputOf<Definition> = Definition extends
  | ((context: never) => infer Result)
  | { readonly run: (context: never) => infer Result }
  ? Exclude<Awaited<Result>, Refusal | AttemptEnding | FieldMustBeJson<string>>
  : never

/** Stops at 6 levels, so that recursive types terminate. */
type FieldProblems<Expected, Actual, Path extends string, Levels extends readonly 0[] = []> = [
  Actual,
] extends [Expected]
  ? never
  : Levels['length'] extends 6
    ? never
    : Actual extends Expected
      ? never
      : [Actual, NonNullable<Expected>] extends [
            readonly (infer Item)[],
            readonly (infer ExpectedItem)[],
          ]
        ? FieldProblems<ExpectedItem, Item, `${Path}[]`, [...Levels, 0]>
        : [Actual, NonNullable<Expected>] extends [object, Record<string, unknown>]
          ? PropertyProblems<NonNullable<Expected>, Actual, Path, [...Levels, 0]>
          : Levels extends []
            ? never
            : `${Path} has the wrong type`

type PropertyProblems<
  Expected,
  Actual,
  Path extends string,
  Levels extends readonly 0[],
  Key = keyof Expected,
> = string extends Key
  ? never
  : Key extends keyof Expected & string
    ? Key extends keyof Actual
      ? FieldProblems<Expected[Key], Actual[Key], `${Path}.${Key}`, Levels>
      : undefined extends Expected[Key]
        ? never
        : `${Path}.${Key} is missing`
    : never
