/**
 * Types that reject, at compile time, values that JSON cannot represent (docs/reference/serialization.md).
 */
import type { TemporalValue } from '../base/time/temporal.ts'

/**
 * The named field is a Set, a Map, a bigint or bytes. Declare an array, a record or a string
 * instead.
 */
export interface FieldMustBeJson<Path extends string> {
  readonly '~rule': `${Path} must be JSON: declare an array, a record or a string`
}

/**
 * `T`, or `FieldMustBeJson` if JSON cannot hold one of its fields. Deeper fields are checked at run
 * time.
 */
export type Sendable<T> = [NonJsonPaths<T>] extends [never] ? T : FieldMustBeJson<NonJsonPaths<T>>

type NonJson =
  | bigint
  | symbol
  | ReadonlySet<unknown>
  | ReadonlyMap<unknown, unknown>
  | ArrayBuffer
  | ArrayBufferView

/** Stops at 6 levels, so that recursive types terminate. `any` and `unknown` have no such paths. */
type NonJsonPaths<
  T,
  Path extends string = 'value',
  Levels extends readonly 0[] = [],
> = unknown extends T
  ? never
  : Levels['length'] extends 6
    ? never
    : T extends NonJson
      ? Path
      : T extends string | number | boolean | Date | TemporalValue
        ? never
        : T extends readonly (infer Item)[]
          ? NonJsonPaths<Item, `${Path}[]`, [...Levels, 0]>
          : T extends object
            ? {
                [K in keyof T & string]-?: NonJsonPaths<T[K], `${Path}.${K}`, [...Levels, 0]>
              }[keyof T & string]
            : never
