/**
 * Copies the declared part of a value into plain JSON data, and rejects what JSON would change.
 * For a job or a workflow, the copy can also hold what `plain-data.ts` allows.
 *
 * It runs synchronously, so the copy is a snapshot. It never reads an undeclared field, which may
 * therefore hold anything.
 */
import { types } from 'node:util'
import {
  isSameTemporal,
  isTemporal,
  type TemporalValue,
  temporalTypeOf,
} from '../../base/time/temporal.ts'
import type { Issue } from '../schema.ts'
import { parseTimestamp } from '../../base/world/timestamp.ts'
import { DEPTH_MAX } from './json.ts'
import { clone, restoreDates, restoreOnlyDates } from './dates.ts'
import { toPlainData } from './plain-data.ts'
import { isSameData } from './same-data.ts'
import { ShapeCache } from './shape-cache.ts'
import {
  ANY,
  type ArrayShape,
  candidates,
  fieldShape,
  isPlainObject,
  itemShape,
  type ObjectShape,
  type Shape,
  type UnionOption,
  type UnionShape,
} from './shape.ts'
import { SizeCounter } from './size.ts'

/** How strict the encoder is. */
export interface EncoderOptions {
  /**
   * What happens to a `Date` at a position that the schema does not describe. `reject`: it would
   * arrive as a string. `stringify`: the receiver expects a string. `keep`: the value is a parsed
   * result for a receiver without the schema, so dates stay in place and `toJSON` methods are used.
   */
  readonly untypedDates: 'reject' | 'stringify' | 'keep'
  /** True if a `Temporal` value becomes its text even where the schema does not declare its class. */
  readonly stringifiesTemporal?: boolean | undefined
  /** True if a bigint stays in place, because the caller can write it in a URL. */
  readonly keepsBigints?: boolean | undefined
  /** True if the JSON goes into a `jsonb` column, which cannot hold NUL or a lone surrogate. */
  readonly isJsonb?: boolean | undefined
  /** True if the result is plain data for `writeStoredJson`. `untypedDates` then has no effect. */
  readonly isPlainData?: boolean | undefined
  /** Levels of nesting that an envelope adds around the value. */
  readonly depth?: number | undefined
  /** The encoder stops when the JSON is certain to be larger. The caller checks the exact size. */
  readonly bytesMax?: number | undefined
}

/** A value that cannot be sent. Each message ends with the fix. */
export class Unserializable extends Error {
  readonly issues: readonly Issue[]
  /**
   * `depth`: the value nests too deeply, so trying another option of a union cannot help. `text`:
   * the value is valid, but PostgreSQL cannot store it. `schema`: a part of the schema reported the
   * issues.
   */
  readonly reason: 'depth' | 'text' | 'schema' | undefined

  constructor(issues: readonly Issue[], reason?: Unserializable['reason']) {
    super(issues[0]?.message)
    this.issues = issues
    this.reason = reason
  }
}

/**
 * @throws Unserializable, TooComplexError, TooLargeError, or whatever a getter of the value or a
 *   function of the schema throws.
 */
export function encode(shape: Shape, value: unknown, options: EncoderOptions): unknown {
  return new Encoder(options).encode(shape, value)
}

/** Describes why PostgreSQL cannot store the text, or returns `undefined` if it can. */
export function unstorable(text: string): string | undefined {
  if (text.includes('\0'))
    return String.raw`contains a NUL character, which PostgreSQL cannot store. Remove it with replaceAll('\0', '')`
  if (text.isWellFormed()) return undefined
  return 'contains half of a surrogate pair, which PostgreSQL cannot store. Repair it with toWellFormed()'
}

/** Bounds on the path in an error message. */
const PATH_SEGMENTS_MAX = 16
const SEGMENT_CHARS_MAX = 80

const TIMESTAMP_BYTES = '"1970-01-01T00:00:00.000Z"'.length

const DISCRIMINATE = 'Give each option of the union a distinct literal field, such as `type`'

/**
 * A position in the value. Results are cached by position and not by object identity, because a
 * getter may return a new object each time.
 */
class Position {
  readonly #children = new Map<string | number, Position>()
  readonly cache = new ShapeCache<
    | { readonly json: unknown; readonly hasRemoved: boolean; readonly bytes: number }
    | Unserializable
  >()

  child(key: string | number): Position {
    return this.#children.getOrInsertComputed(key, () => new Position())
  }
}

class Encoder {
  readonly #options: EncoderOptions
  readonly #path: (string | number)[] = []
  readonly #size: SizeCounter
  #root: Position | undefined
  /** Increases whenever an undeclared field or item is removed. */
  #removed = 0
  #hasWrittenTemporal = false

  constructor(options: EncoderOptions) {
    this.#options = options
    this.#size = new SizeCounter(options.bytesMax ?? Infinity)
  }

  encode(shape: Shape, value: unknown): unknown {
    if (value === undefined) return value
    if (value === null) return this.#primitive(value)
    if (this.#options.isPlainData === true) {
      const isNumeric = typeof value === 'bigint' || typeof value === 'number'
      if ((shape.kind === 'any' && typeof value !== 'string') || isNumeric)
        return this.#plainData(value)
    }
    if (typeof value !== 'object' && typeof value !== 'string') return this.#primitive(value)
    if (shape.kind === 'union')
      return this.#keepingTemporal(shape, value, this.#union(shape, value))
    if (shape.kind === 'intersection')
      return this.#cached(shape, value, () => this.#intersection(shape, value))
    if (shape.kind === 'preprocessed') return this.#preprocessed(shape, value)
    if (shape.kind === 'dynamic')
      return this.#cached(shape, value, () => this.encode(shape.resolve(value), value))
    if (typeof value === 'string') return this.#string(shape, value)
    return types.isDate(value) ? this.#date(shape, value) : this.#container(shape, value)
  }

  /**
   * Runs `compute` once for this shape at the current position, however many enclosing options lead
   * here.
   */
  #cached(shape: Shape, value: unknown, compute: () => unknown): unknown {
    if (typeof value !== 'object') return compute()
    if (this.#root === undefined) {
      // No enclosing option can lead here again, so the results below are kept only until this returns.
      this.#root = new Position()
      try {
        return this.#cached(shape, value, compute)
      } finally {
        this.#root = undefined
      }
    }
    const { cache } = this.#path.reduce<Position>((parent, key) => parent.child(key), this.#root)
    const bytesBefore = this.#size.bytes
    const result = cache.get(shape, () => {
      const removedBefore = this.#removed
      try {
        const json = compute()
        const bytes = this.#size.bytes - bytesBefore
        return { json, hasRemoved: this.#removed > removedBefore, bytes }
      } catch (error) {
        if (error instanceof Unserializable) return error
        throw error
      }
    })
    if (result instanceof Unserializable) throw result
    if (result.hasRemoved) this.#removed += 1
    this.#size.bytes = bytesBefore
    this.#size.add(result.bytes)
    return result.json
  }

  /** The parts can declare the same fields, so only the largest counts toward the size. */
  #intersection(shape: Extract<Shape, { kind: 'intersection' }>, value: unknown): unknown {
    const bytesBefore = this.#size.bytes
    let bytesAfter = bytesBefore
    const copies = shape.parts.map((part) => {
      this.#size.bytes = bytesBefore
      const json = this.encode(relaxed(part()), value)
      bytesAfter = Math.max(bytesAfter, this.#size.bytes)
      return json
    })
    this.#size.bytes = bytesAfter
    return copies.reduce(merge)
  }

  #plainData(value: unknown): unknown {
    return toPlainData(
      value,
      this.#size,
      (message, path) => new Unserializable([{ path: this.#printablePath(path), message }]),
    )
  }

  #primitive(value: unknown): unknown {
    this.#size.addValue(value)
    if (value === null || typeof value === 'boolean') return value
    // JSON writes -0 as 0.
    if (typeof value === 'number' && Number.isFinite(value)) return value + 0
    if (typeof value === 'number')
      throw this.#error(`JSON cannot hold ${value}. Send a finite number or null`)
    if (typeof value === 'bigint' && this.#options.keepsBigints === true) return value
    if (typeof value === 'bigint')
      throw this.#error('JSON cannot hold a bigint. Declare a string and send String(value)')
    throw this.#error(`JSON cannot hold a ${typeof value}. Send plain data`)
  }

  #string(shape: Shape, text: string): string {
    this.#size.addValue(text)
    if (shape.kind === 'date' && parseTimestamp(text) !== undefined)
      throw this.#error('the schema declares a Date, but this is a string. Send a Date')
    const declared = shape.kind === 'any' ? temporalTypeOf(shape.toTemporal?.(text)) : undefined
    if (declared !== undefined)
      throw this.#error(
        `the schema declares a Temporal.${declared}, but this is a string. Send a Temporal.${declared}`,
      )
    const problem = this.#options.isJsonb === true ? unstorable(text) : undefined
    if (problem !== undefined) throw this.#error(`the text ${problem}`, 'text')
    return text
  }

  #date(shape: Shape, date: Date): unknown {
    const { untypedDates } = this.#options
    if (Number.isNaN(date.getTime())) throw this.#error('the Date is invalid. Send a valid Date')
    this.#size.add(TIMESTAMP_BYTES)
    if (untypedDates === 'keep') return date
    if (shape.kind !== 'any' || untypedDates === 'stringify') return date.toISOString()
    throw this.#error(
      'this Date would arrive as a string. Declare the field as a date, such as z.date(), or send value.toISOString()',
    )
  }

  #temporal(shape: Shape, value: TemporalValue): string {
    const { untypedDates, stringifiesTemporal } = this.#options
    const [type, text] = [temporalTypeOf(value), value.toJSON()]
    this.#size.addValue(text)
    if (untypedDates === 'keep' || stringifiesTemporal === true) return text
    this.#hasWrittenTemporal = true
    if (shape.kind === 'any' && temporalTypeOf(shape.toTemporal?.(text)) === type) return text
    if (shape.kind === 'date' || (shape.kind === 'any' && shape.temporalType !== undefined)) {
      const declared = shape.kind === 'date' ? 'Date' : `Temporal.${shape.temporalType}`
      throw this.#error(
        `the schema declares a ${declared}, but this is a Temporal.${type}. Send a ${declared}`,
      )
    }
    throw this.#error(
      `this Temporal.${type} would arrive as a string. Declare its class, as in z.instanceof(Temporal.${type}), or send value.toString()`,
    )
  }

  /** Returns a union's JSON, unless the receiver would take the text of a `Temporal` value for something else. */
  #keepingTemporal(shape: UnionShape, value: unknown, json: unknown): unknown {
    if (!this.#hasWrittenTemporal) return json
    const received = restoreDates(shape, json)
    const sent = withTemporalsOf(value, received)
    if (isSameData(sent, received)) return json
    // An option for text may convert it to the same value.
    const [one, other] = [sent, received].map((each) => parseUnion(shape, each))
    if (one !== undefined && isSameData(one, other)) return json
    throw this.#error(
      'in JSON, a Temporal value looks the same as another option of the union. Declare only one of them',
    )
  }

  #container(shape: Shape, value: object): unknown {
    if (this.#path.length + (this.#options.depth ?? 0) >= DEPTH_MAX) {
      const message = `the value is circular or nests more than ${DEPTH_MAX} levels deep. Send an ID instead of the nested object`
      throw this.#error(message, 'depth')
    }
    const isArray = Array.isArray(value)
    if (!isArray && !isPlainObject(value)) return this.#instance(shape, value)
    if (shape.kind === 'any')
      return isArray ? this.#array(undefined, value) : this.#object(undefined, value)
    if (isArray && shape.kind === 'array') return this.#array(shape, value)
    if (!isArray && shape.kind === 'object') return this.#object(shape, value)
    const found = isArray ? 'an array' : 'an object'
    throw this.#error(`the schema does not declare ${found} here. Send the declared type`)
  }

  /**
   * An instance can stand in for an object whose fields are all declared by name, such as an ORM
   * entity.
   */
  #instance(shape: Shape, value: object): unknown {
    const fix = builtInFix(value)
    if (fix !== undefined) throw this.#error(`JSON cannot hold ${fix}`)
    if (shape.kind === 'object' && shape.rest.length === 0) {
      this.#removed += 1
      return this.#object(shape, value, new Set([...Object.keys(value), ...shape.fields.keys()]))
    }
    if (isTemporal(value)) return this.#temporal(shape, value)
    if (shape.kind === 'object' && this.#options.isPlainData === true)
      return this.encode(shape, this.#withDeclaredFields(shape, value))
    const toJSON: unknown = Reflect.get(value, 'toJSON')
    if (this.#options.untypedDates === 'keep' && typeof toJSON === 'function')
      return this.encode(ANY, toJSON.call(value))
    const name = String(Reflect.get(Object(value.constructor), 'name'))
    throw this.#error(
      `an instance of ${name} would not arrive as one. Convert it to a plain object or a string`,
    )
  }

  /** Converts an instance to plain data, and adds the declared fields, which may be getters of its class. */
  #withDeclaredFields(shape: ObjectShape, value: object): unknown {
    const bytesBefore = this.#size.bytes
    const data = this.#plainData(value)
    // The caller encodes the result, and counts it then.
    this.#size.bytes = bytesBefore
    if (!isPlainObject(data)) return data
    const declared = [...shape.fields.keys()].filter((key) => key in value)
    return { ...data, ...Object.fromEntries(declared.map((key) => [key, Reflect.get(value, key)])) }
  }

  #object(
    shape: ObjectShape | undefined,
    value: object,
    keys: Iterable<string> = Object.keys(value),
  ): unknown {
    const copy: Record<string, unknown> = {}
    this.#size.addValue(copy)
    for (const key of keys) {
      this.#path.push(key)
      const field = shape === undefined ? ANY : fieldShape(shape, key)
      const encoded =
        field === undefined
          ? this.#remove(shape?.isStrict === true && Reflect.get(value, key) !== undefined)
          : this.encode(field, Reflect.get(value, key))
      if (encoded !== undefined) copy[this.#key(key)] = encoded
      else if (key in value && shape?.needsKey?.(key) === true)
        throw this.#error(
          'JSON omits a field that is undefined, and the schema treats an absent field differently. Omit the key or send a value',
        )
      this.#path.pop()
    }
    return copy
  }

  #key(key: string): string {
    this.#size.addKey(key)
    if (key === '__proto__')
      throw this.#error("the key '__proto__' could change a prototype. Rename or remove it")
    const problem = this.#options.isJsonb === true ? unstorable(key) : undefined
    if (problem !== undefined) throw this.#error(`the key ${problem}`, 'text')
    return key
  }

  #array(shape: ArrayShape | undefined, items: readonly unknown[]): unknown {
    const copy: unknown[] = []
    this.#size.add('['.length)
    for (let index = 0; index < items.length; index += 1) {
      this.#path.push(index)
      const item = shape === undefined ? ANY : itemShape(shape, index, items.length)
      if (item === undefined) this.#remove(shape?.isStrict === true)
      else if (items[index] === undefined && this.#options.isPlainData !== true)
        throw this.#error('undefined in an array would arrive as null. Remove it or send null')
      else {
        // Each item is followed by a comma or a bracket.
        this.#size.add(1)
        copy.push(this.encode(item, items[index]))
      }
      this.#path.pop()
    }
    return copy
  }

  #remove(isError: boolean): undefined {
    if (isError) throw this.#error('the schema is strict and does not declare this. Remove it')
    this.#removed += 1
  }

  /**
   * Encodes a value that the schema passes through a preprocessing function. That function may read
   * any field, so undeclared fields are removed only if the parsed result stays the same.
   */
  #preprocessed(shape: Extract<Shape, { kind: 'preprocessed' }>, value: unknown): unknown {
    const removedBefore = this.#removed
    const inner = shape.inner()
    const takesText = inner.kind === 'date' || (inner.kind === 'any' && typeof value === 'string')
    const json = this.encode(takesText ? { kind: 'scalar' } : inner, value)
    if (this.#removed === removedBefore) return json
    const whole = shape.parse(value)
    if (!(whole instanceof Promise)) {
      if (whole.issues !== undefined) throw this.#errorFrom(whole.issues)
      if (isSameData(whole, shape.parse(restoreDates(shape, clone(json))))) return json
    }
    throw this.#error(
      'the preprocessing step may read undeclared fields. Declare its input, as in z.object({ ... }).transform(fn)',
    )
  }

  #union(shape: UnionShape, value: object | string): unknown {
    const options = candidates(shape, value)
    const [first] = options
    if (first !== undefined && options.length === 1) return this.encode(first.shape(), value)
    if (typeof value === 'string' && parseTimestamp(value) === undefined)
      return this.encode(ANY, value)
    if (first === undefined) {
      // Encoding as `ANY` gives a specific error for a built-in object such as a Set. A string
      // passes, and the schema rejects it later.
      if (typeof value === 'string' || builtInFix(value) !== undefined)
        return this.encode(ANY, value)
      throw this.#error('the value matches no option of the union. Send one of the declared types')
    }
    return this.#cached(shape, value, () => this.#choose(shape, options, value))
  }

  #choose(shape: UnionShape, options: readonly UnionOption[], value: unknown): unknown {
    const matches = this.#matches(preferDateOptions(options, value), value, shape.isOrdered)
    this.#size.add(matches[0]?.bytes ?? 0)
    if (shape.isOrdered) return this.#unambiguous(options, matches)
    const json = matches.map((match) => match.json).reduce(merge)
    if (!hasDateOption(options)) return json
    if (types.isDate(value) === types.isDate(restoreDates(shape, json))) return json
    throw this.#error('a Date and a string look the same in JSON. Declare only one of them')
  }

  /**
   * The options that accept the value, or may accept it because they are asynchronous. Never empty.
   */
  #matches(options: readonly UnionOption[], value: unknown, isOrdered: boolean): readonly Match[] {
    const depth = this.#path.length
    const bytesBefore = this.#size.bytes
    const matches: Match[] = []
    let encodingError: Unserializable | undefined
    let issues: readonly Issue[] = []
    for (const option of options) {
      try {
        const json = this.encode(option.shape(), value)
        const bytes = this.#size.bytes - bytesBefore
        const verdict = option.parse(restoreDates(option.shape(), clone(json)))
        if (verdict instanceof Promise) matches.push({ option, json, bytes, verdict: undefined })
        else if (verdict.issues === undefined) matches.push({ option, json, bytes, verdict })
        else if (issues.length === 0) issues = verdict.issues
        if (isOrdered && matches.at(-1)?.verdict !== undefined) break
      } catch (error) {
        if (!(error instanceof Unserializable) || error.reason === 'depth') throw error
        this.#path.length = depth
        encodingError ??= error
      } finally {
        this.#size.bytes = bytesBefore
      }
    }
    if (matches.length > 0) return matches
    throw encodingError ?? this.#errorFrom(issues)
  }

  /**
   * Returns the chosen option's JSON. It throws if the receiver, which sees only that JSON, could
   * match another option and get a different result.
   */
  #unambiguous(options: readonly UnionOption[], [chosen, ...others]: readonly Match[]): unknown {
    if (others.some(({ json }) => !isSameData(json, chosen?.json)))
      throw this.#error(`the matching option of an asynchronous union is unknown. ${DISCRIMINATE}`)
    if (chosen?.verdict === undefined) return chosen?.json
    for (const option of options) {
      if (option === chosen.option) break
      const verdict = option.parse(restoreOnlyDates(option.shape(), clone(chosen.json)))
      if (verdict instanceof Promise || verdict.issues !== undefined) continue
      if (isSameData(verdict.value, chosen.verdict.value)) break
      throw this.#error(`as JSON, the value matches another option of the union. ${DISCRIMINATE}`)
    }
    return chosen.json
  }

  #error(message: string, reason?: Unserializable['reason']): Unserializable {
    return new Unserializable([{ path: this.#printablePath(), message }], reason)
  }

  /** Reports the issues that a part of the schema found at the current position. */
  #errorFrom(issues: readonly Issue[]): Unserializable {
    if (issues.length === 0)
      return this.#error('the value matches no option of the union. Send one of the declared types')
    const here = this.#printablePath()
    return new Unserializable(
      issues.map(({ message, path = [] }) => ({ message, path: [...here, ...path] })),
      'schema',
    )
  }

  /** Escaped, because the message may itself be stored in PostgreSQL. */
  #printablePath(below: readonly string[] = []): readonly string[] {
    return [...this.#path, ...below]
      .slice(0, PATH_SEGMENTS_MAX)
      .map((key) => JSON.stringify(String(key).slice(0, SEGMENT_CHARS_MAX)).slice(1, -1))
  }
}

interface Match {
  readonly option: UnionOption
  readonly json: unknown
  /** What `json` counts toward the size. */
  readonly bytes: number
  /** `undefined` if the option is asynchronous. */
  readonly verdict: { readonly value: unknown } | undefined
}

/**
 * For a `Date`, keeps only the union's date options if it has any, because a string option would
 * also accept the date's JSON form.
 */
function preferDateOptions(
  options: readonly UnionOption[],
  value: unknown,
): readonly UnionOption[] {
  if (!types.isDate(value) || !hasDateOption(options)) return options
  return options.filter(({ shape }) => shape().kind === 'date')
}

function hasDateOption(options: readonly UnionOption[]): boolean {
  return options.some(({ shape }) => shape().kind === 'date')
}

/** Returns the result of the first option that accepts a value without waiting. */
function parseUnion({ options }: UnionShape, value: unknown): object | undefined {
  return options
    .values()
    .map(({ parse }) => parse(clone(value)))
    .find((verdict) => !(verdict instanceof Promise) && verdict.issues === undefined)
}

/** Copies `received`, with the `Temporal` values of `original` wherever they have arrived as another type. */
function withTemporalsOf(original: unknown, received: unknown): unknown {
  const copyAt = (key: string | number, part: unknown): unknown =>
    withTemporalsOf(Reflect.get(Object(original), key), part)
  if (Array.isArray(received)) return received.map((item, index) => copyAt(index, item))
  if (isPlainObject(received))
    return Object.fromEntries(
      Object.entries(received).map(([key, part]) => [key, copyAt(key, part)]),
    )
  return isTemporal(original) && !isSameTemporal(original, received) ? original : received
}

/** Another part of an intersection may declare the keys that a strict part does not. */
function relaxed(shape: Shape): Shape {
  return shape.kind === 'object' && shape.isStrict ? { ...shape, isStrict: false } : shape
}

/** Combines two encodings of one value, each of which may lack some fields. */
function merge(left: unknown, right: unknown): unknown {
  if (left === right) return left
  if (Array.isArray(left) && Array.isArray(right)) {
    const length = Math.max(left.length, right.length)
    return Array.from({ length }, (_, index) => merge(left[index], right[index]))
  }
  if (!isPlainObject(left) || !isPlainObject(right)) return left === undefined ? right : left
  const merged = { ...left, ...right }
  for (const key of Object.keys(left))
    if (Object.hasOwn(right, key)) merged[key] = merge(left[key], right[key])
  return merged
}

/** Names a built-in object whose content JSON loses, with the fix. */
function builtInFix(value: object): string | undefined {
  if (types.isSet(value)) return 'a Set. Declare an array and send [...value]'
  if (types.isMap(value)) return 'a Map. Declare a record and send Object.fromEntries(value)'
  if (ArrayBuffer.isView(value) || types.isAnyArrayBuffer(value))
    return "bytes. Declare a string and send Buffer.from(value).toString('base64')"
  return types.isPromise(value) ? 'a Promise. Await it first' : undefined
}
