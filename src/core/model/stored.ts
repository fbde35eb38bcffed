/**
 * The types of the values that jobs and workflows store (`serialization/plain-data.ts`).
 */
import type { TemporalValue } from '../base/time/temporal.ts'
import type { OutputOf, Schema } from './schema.ts'
import type { Unchecked } from './unchecked.ts'

/** A job or a workflow cannot store a function, a symbol, a promise, a Map, a Set or a typed array. Use plain data. */
export interface NotStorable<Fix> {
  /** It is a type argument so that the compiler prints it, and optional so that a cast compiles. */
  readonly '~fix'?: Fix
}

/**
 * A value without a schema as it arrives in a job or a workflow. Dates, `Temporal` values and bigints survive.
 * Another instance becomes its `toJSON` result, or its fields without its methods. The compiler
 * takes a getter of a class for a field, but it is not stored.
 */
export type Stored<T> = unknown extends T
  ? T
  : T extends Scalar
    ? T
    : StoredContent<T extends { toJSON(...args: never): infer Json } ? Json : T>

type Scalar = string | number | boolean | bigint | Date | TemporalValue | null | void

type Method = (...args: never) => unknown

type Opaque =
  | Method
  | symbol
  | ReadonlyMap<unknown, unknown>
  | ReadonlySet<unknown>
  | ArrayBuffer
  | ArrayBufferView
  | RegExp
  | PromiseLike<unknown>

type StoredContent<T> = unknown extends T
  ? T
  : T extends Scalar
    ? T
    : T extends Opaque
      ? NotStorable<'convert it to plain data, or cast if it never occurs'>
      : T extends readonly unknown[]
        ? StoredItems<T>
        : { [K in keyof T as StoredKey<K, T[K]>]: Stored<T[K]> }

/** Only a tuple is mapped, because mapping the array of a recursive type would not terminate. */
type StoredItems<T extends readonly unknown[]> = T[number][] extends T
  ? T extends unknown[]
    ? StoredItem<T[number]>[]
    : readonly StoredItem<T[number]>[]
  : { [K in keyof T]: Stored<T[K]> }

/**
 * An item that can contain bytes is marked as a whole. The messages of an LLM's SDK have them several levels deep, and
 * the compiler would otherwise print every level before it names the cause.
 */
type StoredItem<T> =
  true extends HasBytes<T>
    ? NotStorable<'it can contain bytes. Convert them to text, or cast the array if there are none'>
    : Stored<T>

type HasBytes<T, Path extends unknown[] = []> = unknown extends T
  ? false
  : T extends Scalar | Method | { toJSON(...args: never): unknown }
    ? false
    : T extends ArrayBuffer | ArrayBufferView
      ? true
      : Path['length'] extends 4
        ? false
        : HasBytes<T extends readonly unknown[] ? T[number] : T[keyof T], [...Path, 0]>

/** Without the first brackets, a field whose type the compiler cannot resolve would become an index signature. */
type StoredKey<Key, Field> = [unknown] extends [Field]
  ? Key
  : [Field] extends [undefined]
    ? Key
    : [Field] extends [Method | undefined]
      ? never
      : Key

/** What arrives for a value that was stored with the schema `S`. */
export type StoredOutput<S extends Schema> = S extends Unchecked<infer T> ? Stored<T> : OutputOf<S>

/** Accepts any options. The second branch exists so that the compiler infers `T` from the functions in `Options`. */
export type InferredFrom<T, Options> = [T] extends [unknown] ? unknown : Options
