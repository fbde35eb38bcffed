/**
 * Lets simulated processes use zlib's synchronous functions, which Holdfast itself uses in calls to
 * external services.
 *
 * These functions are deterministic, but they create an async resource that the simulator would
 * report as real I/O. They therefore run outside the simulated process.
 */
import nodeZlib from 'node:zlib'
import { runOutsideSimulation } from '../current-process.ts'
import type { Patch } from './patch.ts'

const FUNCTIONS = [
  'gzipSync',
  'gunzipSync',
  'deflateSync',
  'inflateSync',
  'deflateRawSync',
  'inflateRawSync',
  'unzipSync',
  'brotliCompressSync',
  'brotliDecompressSync',
] as const

/** Returns one patch for each function. */
export function syncZlibPatches(): readonly Patch[] {
  return FUNCTIONS.map((key) => {
    const real = nodeZlib[key]
    const value = (...args: readonly unknown[]): unknown =>
      runOutsideSimulation((): unknown => Reflect.apply(real, nodeZlib, args))
    return { target: nodeZlib, key, value }
  })
}
