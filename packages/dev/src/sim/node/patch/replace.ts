/**
 * Creates the patches that replace a function, a constructor or a getter in simulated code.
 *
 * Each helper returns no patch if its subject is missing, because the releases and builds of Node.js 26 differ.
 */
import { currentExecutionContext, type ExecutionContext } from '../../kernel/current-process.ts'
import type { Patch } from './patch.ts'

/** A call of a replaced function. */
export interface Call {
  readonly actor: ExecutionContext
  readonly self: unknown
  readonly args: readonly unknown[]
  /** Calls the original function on the same object. */
  readonly real: (...args: readonly unknown[]) => unknown
}

/** Returns the function that `target` has under `key`, if it can be replaced. */
export function findFunction(target: object | undefined, key: string): Function | undefined {
  if (target === undefined) return undefined
  // A polyfill's module namespace cannot be changed.
  if (Object.getOwnPropertyDescriptor(target, key)?.configurable === false) return undefined
  const value: unknown = Reflect.get(target, key)
  return typeof value === 'function' ? value : undefined
}

/** Calls `simulated` instead of the function. A proxy keeps the function's other properties. */
export function replaceFunction(
  target: object | undefined,
  key: string,
  simulated: (call: Call) => unknown,
): readonly Patch[] {
  const original = findFunction(target, key)
  if (target === undefined || original === undefined) return []
  const value = new Proxy(original, {
    apply(_, self: unknown, args: readonly unknown[]): unknown {
      const actor = currentExecutionContext()
      const real = (...given: readonly unknown[]): unknown => Reflect.apply(original, self, given)
      return actor === undefined ? real(...args) : simulated({ actor, self, args, real })
    },
  })
  return [{ target, key, value }]
}

/** Converts the arguments of a constructor. Every target gets the same replacement, as it had the same original. */
export function replaceConstructor(
  targets: readonly object[],
  key: string,
  convert: (args: readonly unknown[]) => readonly unknown[],
): readonly Patch[] {
  const original = findFunction(targets[0], key)
  if (original === undefined) return []
  const value = new Proxy(original, {
    construct: (_, args, newTarget): object =>
      Reflect.construct(original, currentExecutionContext() ? convert(args) : args, newTarget),
  })
  return targets.map((target) => ({ target, key, value }))
}

/** Calls `simulated` instead of the getter of an own property of `target`. */
export function replaceGetter(
  target: object | undefined,
  key: string,
  simulated: (call: Call) => unknown,
): readonly Patch[] {
  const original = target && Object.getOwnPropertyDescriptor(target, key)
  if (target === undefined || original?.get === undefined || !original.configurable) return []
  function get(this: unknown): unknown {
    const actor = currentExecutionContext()
    const real = (): unknown => original?.get?.call(this)
    return actor === undefined ? real() : simulated({ actor, self: this, args: [], real })
  }
  // `defineProperty` keeps the setter.
  return [{ target, key, get }]
}
