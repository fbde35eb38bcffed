/**
 * What a statement of `tx.defer` needs because it is sent later: its values as they were, and the
 * line that deferred it.
 */
import { types } from 'node:util'
import { HoldfastError } from '../base/errors/index.ts'
import { findUserLocation } from '../telemetry/index.ts'

/** The stack at the time a statement was deferred. V8 formats it only if it is read. */
export interface Origin {
  readonly stack?: string
}

/** Captures the caller's stack. */
export function captureOrigin(): Origin {
  const origin = {}
  Error.captureStackTrace(origin, captureOrigin)
  return origin
}

/** Returns the error of a deferred statement, with the line and the stack that deferred it. */
export function deferredError(error: HoldfastError, { stack = '' }: Origin): HoldfastError {
  const location = findUserLocation(stack)
  const subject =
    location === undefined ? 'a deferred statement' : `the statement deferred at ${location}`
  const { code, detail, data, cause } = error
  const located = new HoldfastError(code, { detail: `${subject} failed: ${detail}`, data, cause })
  located.stack = stack.replace(/^.*/, () => `${located.name}: ${located.message}`)
  return located
}

const copies = new WeakSet<readonly unknown[]>()

/**
 * Copies parameters, so that the handler can change its objects before they are sent. A copy is
 * returned as it is.
 *
 * @throws TypeError for an object that JSON cannot represent.
 */
export function copyParams(params: readonly unknown[]): readonly unknown[] {
  if (copies.has(params)) return params
  const copy = params.map(copyParam)
  copies.add(copy)
  return copy
}

/** It follows the conversions of `pg`. */
function copyParam(param: unknown): unknown {
  if (typeof param !== 'object' || param === null) return param
  if (Array.isArray(param)) return param.map(copyParam)
  if (ArrayBuffer.isView(param))
    return Buffer.from(new Uint8Array(param.buffer, param.byteOffset, param.byteLength))
  if (types.isDate(param)) return structuredClone(param)
  return typeof Reflect.get(param, 'toPostgres') === 'function' ? param : JSON.stringify(param)
}
