/**
 * Bounds the cost of validating a value, before the schema's library sees all of it.
 *
 * A library builds every issue before it returns. An empty object of 3 bytes causes one issue for
 * each required field, in each option of a union, so a limit on bytes does not bound that work.
 * This module counts the checks that the schema would make. If there are many, it first validates
 * the value in small parts, and stops when too many have failed.
 *
 * Invariants:
 *   validation-checks-are-bounded: A library receives a whole value only if that takes at most `CHECKS_MAX` checks, of
 *     which at most `FAILED_CHECKS_MAX` are in parts that are invalid.
 *   schema-alone-judges-cheap-values: A value that is within these limits is judged by its schema alone.
 *   shapeless-values-are-counted: Without a shape, the parts cannot be validated, so the number of values is limited
 *     instead.
 *
 * Rejected alternatives: ADR 0082.
 */
import type { Issue } from '../schema.ts'
import { clone, restoreDates } from './dates.ts'
import { DEPTH_MAX } from './json.ts'
import { TooComplexError } from './shape-cache.ts'
import {
  anyShape,
  type ArrayShape,
  candidates,
  isPlainObject,
  type LazyShape,
  type ObjectShape,
  type Shape,
  type UnionOption,
  type UnionShape,
} from './shape.ts'

/** A check applies one part of a schema to one value, or to a field that is absent. */
const CHECKS_MAX = 2_000_000
const FAILED_CHECKS_MAX = 50_000

/** A value that takes no more checks than this is cheap even if all of them fail. */
const CHEAP_CHECKS_MAX = 10_000

/** The most checks in a part that is validated on its own. */
const PART_CHECKS_MAX = 256

/** ArkType copies the path into each issue, so a check counts again for each such length of it. */
const PATH_CHARS_PER_CHECK = 256

/** The issue for an enum lists its choices, so it counts again for each such number of them. */
const CHOICES_PER_CHECK = 16

/**
 * The limits of `shapeless-values-are-counted`. Objects have a lower one, because each can lack any number of fields.
 */
const OPAQUE_VALUES_MAX = 100_000
const OPAQUE_OBJECTS_MAX = 10_000

/**
 * Checks that a library can afford to validate the JSON value. It does not modify the value.
 *
 * @throws TooComplexError, or whatever a function of the schema throws.
 */
export function assertAffordable(shape: Shape | undefined, value: unknown): void {
  if (shape === undefined) return assertFewValues(value, { values: 0, objects: 0 }, 0)
  const checks = countChecks(shape, value, CHECKS_MAX)
  if (checks > CHECKS_MAX) {
    throw new TooComplexError(
      `validating the value would take more than ${CHECKS_MAX} checks, which is the limit. Send fewer items, or use discriminated unions`,
    )
  }
  // A transform may modify its argument.
  if (checks > CHEAP_CHECKS_MAX) new PartValidator().validateParts(shape, clone(value))
}

function assertFewValues(
  value: unknown,
  seen: { values: number; objects: number },
  depth: number,
): void {
  const isObject = isPlainObject(value)
  seen.values += 1
  if (isObject) seen.objects += 1
  if (seen.values > OPAQUE_VALUES_MAX || seen.objects > OPAQUE_OBJECTS_MAX) {
    throw new TooComplexError(
      `the value has more than ${OPAQUE_OBJECTS_MAX} objects or ${OPAQUE_VALUES_MAX} values, which is the limit for this schema library. Send fewer, or use Zod, Valibot or ArkType`,
    )
  }
  // A value that is passed within the process can have a cycle.
  if (depth >= DEPTH_MAX || !(isObject || Array.isArray(value))) return
  for (const inner of Object.values(value)) assertFewValues(inner, seen, depth + 1)
}

/** Counts the checks, assuming that no failure ends them early. It stops soon after `limit`. */
function countChecks(root: Shape, rootValue: unknown, limit: number): number {
  let count = 0
  let pathChars = 0
  const visit: Visit = (lazy, value, key) => {
    const keyChars = typeof key === 'string' ? key.length : 0
    pathChars += keyChars
    const shape = lazy()
    count += weightAt(pathChars) + weightOfChoices(shape, value)
    if (count <= limit) forEachPart(shape, value, visit)
    pathChars -= keyChars
  }
  visit(lazyOf(root), rootValue)
  return count
}

function weightOfChoices(shape: Shape, value: unknown): number {
  const choices = shape.kind === 'scalar' ? shape.values : undefined
  if (choices === undefined || choices.length < CHOICES_PER_CHECK) return 0
  return choices.includes(value) ? 0 : Math.floor(choices.length / CHOICES_PER_CHECK)
}

function weightAt(pathChars: number): number {
  return 1 + Math.floor(pathChars / PATH_CHARS_PER_CHECK)
}

/** Receives a part of a schema and its value. `key` is absent if that is the same value. */
type Visit = (shape: LazyShape, value: unknown, key?: string | number) => void

/** Stands for the schema of a key or an item that a strict container does not declare. */
const undeclared: LazyShape = Object.assign(() => anyShape(), {
  parse: () => ({ issues: [{ message: 'is not declared' }] }),
})

function forEachPart(shape: Shape, value: unknown, visit: Visit): void {
  if (shape.kind === 'object') forEachField(shape, value, visit)
  else if (shape.kind === 'array' && Array.isArray(value)) forEachItem(shape, value, visit)
  else if (shape.kind === 'union') for (const each of tried(shape, value)) visit(each.shape, value)
  else if (shape.kind === 'intersection') for (const part of shape.parts) visit(part, value)
  else if (shape.kind === 'preprocessed') visit(shape.inner, value)
  // The function that chooses the schema may expect an object.
  else if (shape.kind === 'dynamic' && typeof value === 'object' && value !== null)
    visit(lazyOf(shape.resolve(value)), value)
}

function lazyOf(shape: Shape): LazyShape {
  return () => shape
}

function forEachField(shape: ObjectShape, value: unknown, visit: Visit): void {
  if (typeof value !== 'object' || value === null) return
  if (Array.isArray(value) && shape.acceptsArray !== true) return
  const { fields, rest, isStrict, keys } = shape
  for (const [key, field] of fields) visit(field, Reflect.get(value, key), key)
  if (rest.length === 0 && !isStrict) return
  for (const key of Object.keys(value)) {
    if (fields.has(key)) continue
    if (keys !== undefined) visit(keys, key, key)
    const field = rest.find(({ matches }) => matches?.(key) ?? true)?.shape
    if (field !== undefined || isStrict) visit(field ?? undeclared, Reflect.get(value, key), key)
  }
}

function forEachItem(shape: ArrayShape, items: readonly unknown[], visit: Visit): void {
  const { first, rest, last, isStrict } = shape
  const length = Math.max(items.length, first.length + last.length)
  for (let index = 0; index < length; index += 1) {
    const fromLast = index - (length - last.length)
    const item = first[index] ?? (fromLast >= 0 ? last[fromLast] : rest)
    if (item !== undefined || isStrict) visit(item ?? undeclared, items[index], index)
  }
}

/** Returns the options that the library may apply to the value. */
function tried(shape: UnionShape, value: unknown): readonly UnionOption[] {
  const { options, discriminator, isOrdered } = shape
  if (discriminator !== undefined) {
    const tag: unknown = Reflect.get(Object(value), discriminator)
    return options.filter((option) => mayHaveTag(option.shape(), discriminator, tag))
  }
  // ArkType finds the discriminators itself, and leaves any other option at its first issue.
  const likely = isOrdered ? options : candidates(shape, value)
  return likely.length > 0 ? likely : options
}

function mayHaveTag(option: Shape, discriminator: string, tag: unknown): boolean {
  const field = option.kind === 'object' ? option.fields.get(discriminator) : undefined
  if (field === undefined) return true
  const shape = field()
  // A shape does not say whether its value may be absent.
  if (tag !== undefined && tag !== null && shape.kind === 'scalar' && shape.values !== undefined)
    return shape.values.includes(tag)
  return !Reflect.get(field.parse?.(tag) ?? {}, 'issues')
}

/** Validates one value in parts, and counts the checks in those that fail. */
class PartValidator {
  readonly #path: (string | number)[] = []
  /** The result of an asynchronous part comes too late, so each is run only once. */
  readonly #asynchronous = new Set<LazyShape>()
  readonly #firstIssues: Issue[] = []
  #failedChecks = 0

  /** @throws TooComplexError */
  validateParts(shape: Shape, value: unknown): void {
    if (shape.kind === 'union') return this.#validateOptions(shape, value)
    forEachPart(shape, value, (part, inner, key) => {
      if (key !== undefined) this.#path.push(key)
      this.#validate(part, inner)
      if (key !== undefined) this.#path.pop()
    })
  }

  #validate(part: LazyShape, value: unknown): void {
    const shape = part()
    const checks = countChecks(shape, value, PART_CHECKS_MAX)
    if (checks > PART_CHECKS_MAX || part.parse === undefined)
      return this.validateParts(shape, value)
    const issues = this.#parse(part, value)
    if (issues === 'unknown') {
      this.#countFailure(1, [])
      this.validateParts(shape, value)
    } else if (issues !== undefined) this.#countFailure(Math.max(checks, issues.length), issues)
  }

  /** A library tries no option after the one that accepts the value, so their failures are free. */
  #validateOptions(shape: UnionShape, value: unknown): void {
    let promising: LazyShape | undefined
    for (const { shape: option } of tried(shape, value)) {
      if (promising && countChecks(option(), value, PART_CHECKS_MAX) > PART_CHECKS_MAX) {
        if (this.#parse(promising, value) === undefined) return
        promising = undefined
      }
      const before = this.#failedChecks
      this.#validate(option, value)
      if (this.#failedChecks === before) promising = option
    }
  }

  #parse(part: LazyShape, value: unknown): readonly Issue[] | undefined | 'unknown' {
    if (part.parse === undefined || this.#asynchronous.has(part)) return 'unknown'
    try {
      const verdict = part.parse(restoreDates(part(), value))
      if (!(verdict instanceof Promise)) return verdict.issues
      this.#asynchronous.add(part)
      return 'unknown'
    } catch {
      // The whole schema may never apply this part to this value. If it does, it throws again.
      return []
    }
  }

  #countFailure(checks: number, issues: readonly Issue[]): void {
    if (this.#firstIssues.length === 0) {
      for (const { path = [], message } of issues)
        this.#firstIssues.push({ path: [...this.#path, ...path], message })
    }
    this.#failedChecks += checks * weightAt(this.#path.join('').length)
    if (this.#failedChecks <= FAILED_CHECKS_MAX) return
    throw new TooComplexError(
      `validation stopped after ${FAILED_CHECKS_MAX} checks of invalid or asynchronous parts, which is the limit. Correct the items, or send fewer`,
      this.#firstIssues,
    )
  }
}
