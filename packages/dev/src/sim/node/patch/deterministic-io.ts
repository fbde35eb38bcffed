/**
 * Deterministic wrappers for the real asynchronous work that a simulated process may wait for:
 * reading files and cryptography.
 *
 * The result of such work is deterministic, but its duration is not. The work therefore starts
 * immediately and its result is due at a fixed simulated time. If the result is not ready by then,
 * simulated time stops until it is.
 *
 * Invariants:
 *   wrapped-io-is-deterministic: The result of a wrapped function depends only on its arguments and on files that are
 *     never written.
 *   wrapped-io-takes-fixed-time: The result arrives after `IO_DURATION_MS` of simulated time, however long the real
 *     work took.
 */
import nodeCrypto from 'node:crypto'
import nodeFs from 'node:fs'
import { devNull } from 'node:os'
import { findUserLocation } from 'holdfast/internal'
import {
  currentExecutionContext,
  never,
  runOutsideSimulation,
} from '../../kernel/current-process.ts'
import { Incarnation } from '../../kernel/process.ts'
import { withWatchdog } from './watchdog.ts'
import type { Patch } from './patch.ts'
import { withKeyCache } from './key-cache.ts'

/** The duration of every wrapped operation, in simulated ms. */
export const IO_DURATION_MS = 1

const READ_FUNCTIONS = ['readFile', 'readdir', 'stat', 'lstat', 'access', 'realpath'] as const
const CRYPTO_FUNCTIONS = [
  'pbkdf2',
  'scrypt',
  'hkdf',
  'argon2',
  'sign',
  'verify',
  'checkPrime',
  'decapsulate',
  'diffieHellman',
] as const
/** These are synchronous, but create a resource that would be reported as real I/O. */
const SYNC_FUNCTIONS = [
  'pbkdf2Sync',
  'scryptSync',
  'hkdfSync',
  'argon2Sync',
  'checkPrimeSync',
] as const
const SUBTLE_FUNCTIONS = [
  'digest',
  'sign',
  'verify',
  'encrypt',
  'decrypt',
  'importKey',
  'exportKey',
  'deriveBits',
  'deriveKey',
  'wrapKey',
  'unwrapKey',
  'getPublicKey',
  'decapsulateBits',
  'decapsulateKey',
] as const

type AnyFunction = (...args: readonly unknown[]) => unknown
type Settled = { readonly value: unknown } | { readonly error: unknown }

/** Returns the patches for file reads and cryptography. */
export function deterministicIoPatches(): readonly Patch[] {
  const { subtle } = globalThis.crypto
  return [
    ...READ_FUNCTIONS.map((key) => patchPromiseFunction(nodeFs.promises, key)),
    ...SUBTLE_FUNCTIONS.filter((key) => key in subtle).map((key) =>
      patchPromiseFunction(subtle, key),
    ),
    ...READ_FUNCTIONS.map((key) => patchCallbackFunction(nodeFs, key)),
    ...[...CRYPTO_FUNCTIONS, ...SYNC_FUNCTIONS]
      .filter((key) => key in nodeCrypto)
      .map((key) => patchCallbackFunction(nodeCrypto, key)),
  ]
}

/** Wraps a function that returns a promise. */
function patchPromiseFunction<T extends object>(target: T, key: keyof T & string): Patch {
  const real = (target[key] as AnyFunction).bind(target)
  const value = async (...args: readonly unknown[]): Promise<unknown> => {
    const actor = currentIncarnation()
    if (actor === undefined) return real(...args)
    if (key === 'readFile') reportIfPipe(actor, args[0])
    return actor.isDead ? never() : awaitWithFixedDuration(actor, key, () => real(...args))
  }
  return { target, key, value }
}

async function awaitWithFixedDuration(
  actor: Incarnation,
  name: string,
  work: () => unknown,
): Promise<unknown> {
  const settled = await runWithFixedDuration(actor, name, async () => settle(work()))
  if ('error' in settled) throw settled.error
  return settled.value
}

/** Wraps a function whose last argument is a callback. */
function patchCallbackFunction<T extends object>(target: T, key: keyof T & string): Patch {
  const real = target[key] as AnyFunction
  const isSlow = key === 'scrypt' || key === 'pbkdf2' || key === 'argon2'
  return {
    target,
    key,
    value: wrapNativeFunction(key, isSlow ? withKeyCache(key, real) : real, target),
  }
}

/**
 * Wraps a deterministic function that is synchronous, returns a promise, or takes a callback as its
 * last argument.
 */
export function wrapNativeFunction(key: string, real: AnyFunction, target?: object): AnyFunction {
  const value = (...args: readonly unknown[]): unknown => {
    const actor = currentIncarnation()
    const callback = args.at(-1)
    if (actor === undefined) return Reflect.apply(real, target, args)
    if (typeof callback !== 'function') {
      const result = runOutsideSimulation(() => Reflect.apply(real, target, args))
      return result instanceof Promise ? awaitWithFixedDuration(actor, key, () => result) : result
    }
    if (key === 'readFile') reportIfPipe(actor, args[0])
    if (actor.isDead) return undefined
    const work = async (): Promise<Settled> =>
      new Promise((resolve) => {
        const done = (...results: readonly unknown[]): void => resolve({ value: results })
        Reflect.apply(real, target, [...args.slice(0, -1), done])
      })
    const deliver = async (): Promise<void> => {
      const settled = await runWithFixedDuration(actor, key, work)
      const results = 'value' in settled && Array.isArray(settled.value) ? settled.value : []
      Reflect.apply(callback, undefined, results)
    }
    void deliver()
    return undefined
  }
  // Some of these functions have a custom `promisify` implementation, which is stored under a
  // symbol.
  return Object.assign(value, symbolProperties(real))
}

function symbolProperties(real: object): object {
  return Object.fromEntries(
    Object.getOwnPropertySymbols(real).map((key) => [key, Reflect.get(real, key)]),
  )
}

function currentIncarnation(): Incarnation | undefined {
  const actor = currentExecutionContext()
  return actor instanceof Incarnation ? actor : undefined
}

/**
 * Reports a read from a pipe or a terminal as unsimulated I/O. Such a read may never finish, and
 * Node.js cannot cancel it or exit while it is pending.
 */
export function reportIfPipe(actor: Incarnation, file: unknown): void {
  if (isPipe(file))
    actor.onUnsimulatedIo('read from a pipe or a terminal', new Error('File read').stack)
}

function isPipe(file: unknown): boolean {
  try {
    // Any other type of argument throws, and is left to the real function.
    const stats =
      typeof file === 'number' ? nodeFs.fstatSync(file) : nodeFs.statSync(file as string)
    return stats.isFIFO() || stats.isSocket() || (stats.isCharacterDevice() && file !== devNull)
  } catch {
    return false
  }
}

/**
 * Starts the work outside the simulation, and delivers its result `IO_DURATION_MS` later in
 * simulated time.
 */
function runWithFixedDuration(
  actor: Incarnation,
  name: string,
  work: () => Promise<Settled>,
): Promise<Settled> {
  const real = runOutsideSimulation(work)
  const location = findUserLocation(new Error(name).stack)
  const description = `${name}, called by ${actor.name}${location === undefined ? '' : ` at ${location}`} (seed ${actor.seed})`
  return new Promise((resolve) => {
    actor.holdTimeAfter(IO_DURATION_MS, async () =>
      resolve(await runOutsideSimulation(async () => withWatchdog(description, async () => real))),
    )
  })
}

async function settle(work: unknown): Promise<Settled> {
  try {
    return { value: await work }
  } catch (error) {
    return { error }
  }
}
