/**
 * Patches `Math.random`, Web Crypto and `node:crypto` so that random values are derived from the
 * seed.
 */
import nodeCrypto from 'node:crypto'
import { devHooks } from 'holdfast/internal'
import { type ExecutionContext, currentExecutionContext } from '../../kernel/current-process.ts'
import type { Patch } from './patch.ts'
import { type Call, replaceFunction } from './replace.ts'
import { now } from './time.ts'

const real = {
  random: Math.random,
  getRandomValues: globalThis.crypto.getRandomValues.bind(globalThis.crypto),
  randomUUID: nodeCrypto.randomUUID,
  randomBytes: nodeCrypto.randomBytes,
  randomFillSync: nodeCrypto.randomFillSync,
  randomFill: nodeCrypto.randomFill,
  randomInt: nodeCrypto.randomInt,
}

type Callback<T> = (error: null, value: T) => void

/** Returns the patches for every source of randomness. */
export function randomPatches(): readonly Patch[] {
  return [
    {
      target: devHooks,
      key: 'simulatedRandom',
      value: () => currentExecutionContext()?.world.random,
    },
    { target: Math, key: 'random', value: random },
    { target: globalThis.crypto, key: 'getRandomValues', value: getRandomValues },
    { target: globalThis.crypto, key: 'randomUUID', value: randomUUID },
    { target: nodeCrypto, key: 'randomUUID', value: randomUUID },
    { target: nodeCrypto, key: 'randomBytes', value: randomBytes },
    ...['pseudoRandomBytes', 'prng', 'rng'].map((key) => ({
      target: nodeCrypto,
      key,
      value: randomBytes,
    })),
    ...replaceFunction(nodeCrypto, 'randomUUIDv7', randomUUIDv7),
    ...replaceFunction(nodeCrypto.ECDH.prototype, 'generateKeys', generateEcdhKeys),
    { target: nodeCrypto, key: 'randomFill', value: randomFill },
    { target: nodeCrypto, key: 'randomFillSync', value: randomFillSync },
    { target: nodeCrypto, key: 'randomInt', value: randomInt },
  ]
}

/** Returns the patch for the `Math` of another realm. */
export function mathRandomPatches(math: Math | undefined): readonly Patch[] {
  return math === undefined ? [] : [{ target: math, key: 'random', value: random }]
}

function random(): number {
  return currentExecutionContext()?.world.random.float() ?? real.random()
}

function getRandomValues<T extends NodeJS.TypedArray>(array: T): T {
  const actor = currentExecutionContext()
  // The real function requires an integer array over unshared memory, and validates that itself.
  if (actor === undefined) return real.getRandomValues(array as never)
  fill(actor, array)
  return array
}

function randomUUID(): string {
  const actor = currentExecutionContext()
  if (actor === undefined) return real.randomUUID()
  return formatUuid(Buffer.from(actor.world.random.bytes(16)), 4)
}

/** Source: RFC 9562, section 5.7. The first 48 bits are the time. */
function randomUUIDv7({ actor }: Call): string {
  const bytes = Buffer.from(actor.world.random.bytes(16))
  bytes.writeUIntBE(now(), 0, 6)
  return formatUuid(bytes, 7)
}

function formatUuid(bytes: Buffer, version: number): string {
  bytes[6] = ((bytes[6] ?? 0) & 0x0f) | (version << 4)
  bytes[8] = ((bytes[8] ?? 0) & 0x3f) | 0x80
  const hex = bytes.toString('hex')
  const ends = [0, 8, 12, 16, 20, 32]
  return ends
    .slice(1)
    .map((end, index) => hex.slice(ends[index], end))
    .join('-')
}

/** Web Push clients call this for each message. */
function generateEcdhKeys({ actor, self, args, real: generate }: Call): unknown {
  const ecdh: nodeCrypto.ECDH = Object(self)
  generate()
  // A compressed key is a tag and one coordinate. A number with two bytes fewer is below the order of every curve.
  const size = ecdh.getPublicKey(null, 'compressed').length - 3
  ecdh.setPrivateKey(actor.world.random.bytes(size))
  return Reflect.apply(Reflect.get(ecdh, 'getPublicKey'), ecdh, args)
}

function randomBytes(size: number, callback?: Callback<Buffer>): Buffer | void {
  const actor = currentExecutionContext()
  if (actor === undefined) {
    return callback === undefined
      ? real.randomBytes(size)
      : real.randomBytes(size, callback as never)
  }
  const bytes = Buffer.from(actor.world.random.bytes(size))
  if (callback === undefined) return bytes
  actor.programTimers.after(0, () => callback(null, bytes))
  return undefined
}

function randomFillSync<T extends NodeJS.ArrayBufferView>(array: T, offset = 0, size?: number): T {
  const actor = currentExecutionContext()
  if (actor === undefined) {
    return size === undefined
      ? real.randomFillSync(array, offset)
      : real.randomFillSync(array, offset, size)
  }
  fill(actor, array, offset, size)
  return array
}

function randomFill(
  array: NodeJS.ArrayBufferView,
  ...rest: readonly (number | Callback<unknown>)[]
): void {
  const actor = currentExecutionContext()
  if (actor === undefined) {
    Reflect.apply(real.randomFill, undefined, [array, ...rest])
    return
  }
  const [offset, size] = rest.filter((each) => typeof each === 'number')
  fill(actor, array, offset, size)
  actor.programTimers.after(0, () => rest.find((each) => typeof each === 'function')?.(null, array))
}

function randomInt(...args: readonly (number | Callback<number> | undefined)[]): number | void {
  const actor = currentExecutionContext()
  if (actor === undefined) return Reflect.apply(real.randomInt, undefined, args)
  const numbers = args.filter((each) => typeof each === 'number')
  const [min, max] =
    numbers.length === 1 ? [0, numbers[0] ?? 0] : [numbers[0] ?? 0, numbers[1] ?? 0]
  const value = min + Math.floor(actor.world.random.float() * (max - min))
  const callback = args.find((each) => typeof each === 'function')
  if (callback === undefined) return value
  actor.programTimers.after(0, () => callback(null, value))
  return undefined
}

function fill(
  actor: ExecutionContext,
  view: NodeJS.ArrayBufferView,
  offset = 0,
  size?: number,
): void {
  const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength)
  const end = size === undefined ? bytes.length : offset + size
  bytes.set(actor.world.random.bytes(end - offset), offset)
}
