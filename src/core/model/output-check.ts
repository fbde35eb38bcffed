/**
 * Types that make the compiler name the field when a job returns a wrong value.
 *
 * The compiler's own message prints the function's whole signature several times before it gets to the
 * field. These types only replace that message. If they find no field, the ordinary check applies.
 */
import type { JobReturn } from './jobs/job-context.ts'
import type { AttemptEnding } from './attempt-ending.ts'
import type { FieldMustBeJson } from './sendable.ts'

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
      : [ResultProblems<Result, ReturnedBy<Run>>] extends [never]
        ? unknown
        : { readonly name: ResultProblems<Result, ReturnedBy<Run>> }

type ResultProblems<Expected, Actual> = FieldProblems<Expected, Actual, 'run: result'>

/** The result of a function or a handler, without its endings. */
export type ReturnedBy<Definition> = Definition extends
  | ((context: never) => infer Result)
  | { readonly run: (context: never) => infer Result }
  ? Exclude<Awaited<Result>, AttemptEnding | FieldMustBeJson<string>>
  : never

/** Describes the wrong fields. It stops at 6 levels, so that recursive types terminate. */
export type FieldProblems<
  Expected,
  Actual,
  Path extends string,
  Levels extends readonly 0[] = [],
> = [Actual] extends [Expected]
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
