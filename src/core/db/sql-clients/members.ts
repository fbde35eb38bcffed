/**
 * Reads, checks and intercepts the members of objects from libraries that Holdfast does not import.
 *
 * Each file in `libraries/` lists the members that it needs, as an object of the same shape. That object is both the
 * type of the library's value and the check of it, so a guard cannot be skipped because a member was renamed.
 */
import { HoldfastError } from '../../base/errors/error.ts'

// oxlint-disable typescript/no-unnecessary-type-parameters -- The caller of `method` or `optional` declares a member's type.

type Method = (...args: never[]) => unknown

/** Returns the member at the end of `path`, or `undefined` if any part of it is missing. */
export function member(object: unknown, ...path: readonly string[]): unknown {
  return path.reduce((each, name): unknown => Reflect.get(Object(each), name), object)
}

/** Returns true if the object has a method with each of the names. */
export function hasMethods(object: unknown, ...names: readonly string[]): boolean {
  return names.every((name) => typeof member(object, name) === 'function')
}

/** Calls a method. @throws TypeError if there is none. */
export function invoke(object: unknown, name: string, ...args: readonly unknown[]): unknown {
  const found = member(object, name)
  if (typeof found !== 'function') throw new TypeError(`the object has no method '${name}'`)
  return Reflect.apply(found, object, args)
}

/** Stands for a method in a list of members. */
export function method<F extends Method>(): F {
  // Only its `typeof` is used.
  return method as unknown as F
}

/** Stands for a member that only some versions have, or that is not always set. */
export function optional<T>(): T | undefined {
  return undefined
}

/**
 * Returns `value` with the type of `members`. Each member must have the same `typeof` as in that list.
 *
 * @throws HF_CONFIG_INVALID (effect none) if one is missing.
 */
export function expectMembers<T extends object>(library: string, value: unknown, members: T): T {
  const missing = findMissing(value, members)
  if (missing !== undefined) throw missingMemberError(library, missing)
  // The check has just compared the two.
  return value as T
}

function findMissing(value: unknown, members: object): string | undefined {
  for (const [name, expected] of Object.entries(members)) {
    const actual = member(value, name)
    if (typeof expected === 'object') {
      if (Object(actual) !== actual) return name
      const inner = findMissing(actual, expected)
      if (inner !== undefined) return `${name}.${inner}`
    } else if (expected !== undefined && typeof actual !== typeof expected) return name
  }
  return undefined
}

/** Creates the error for a version or a wrapper of a library that Holdfast cannot guard. */
export function missingMemberError(library: string, name: string): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the object of ${library} has no \`${name}\`, which Holdfast needs in order to keep a write from committing twice`,
    fix: "Pass the library's own object for PostgreSQL, and not a wrapper or a mock. Use a version that docs/reference/support.md lists.",
  })
}

/** Replaces a method of the object itself. `replacement` receives the original, which is bound to the receiver. */
export function replaceMethod<K extends string, F extends Method>(
  object: Record<K, F>,
  name: K,
  replacement: (original: F, ...args: Parameters<F>) => unknown,
): void {
  const original = object[name]
  Reflect.set(object, name, function (this: unknown, ...args: Parameters<F>): unknown {
    // `bind` keeps the signature.
    return replacement(original.bind(this) as F, ...args)
  })
}

/** Makes a method run `check` first, which throws to prevent the call. */
export function intercept<K extends string, F extends Method>(
  object: Record<K, F>,
  name: K,
  check: (...args: Parameters<F>) => void,
): void {
  replaceMethod(object, name, (original, ...args) => {
    check(...args)
    return original(...args)
  })
}
