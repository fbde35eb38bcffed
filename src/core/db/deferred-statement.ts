/**
 * What a statement of `tx.defer` needs because it is sent later: its values as they were, and the
 * line that deferred it.
 */
import { types } from 'node:util'
import { isTemporal } from '../base/time/temporal.ts'
import { HoldfastError } from '../base/errors/error.ts'
import { isProduction } from '../base/world/node.ts'
import { toDate } from '../base/world/timestamp.ts'
import { findUserLocation } from '../telemetry/source-location.ts'
import type { Statement } from './connection.ts'
import { describeSql } from './statement-span.ts'

/** Identifies a deferred statement in its error. */
export interface Origin {
  readonly statements: readonly Statement[]
  /** V8 formats it only if it is read. */
  readonly stack?: string
}

/** Captures the caller's stack, except in production, because that costs more than sending the statement. */
export function captureOrigin(statements: readonly Statement[]): Origin {
  const origin = { statements }
  if (!isProduction()) Error.captureStackTrace(origin, captureOrigin)
  return origin
}

/** Returns the error of a deferred statement. It names the line if that is known, or else the SQL without literals. */
export function deferredError(error: HoldfastError, { statements, stack }: Origin): HoldfastError {
  const location = findUserLocation(stack)
  const sql = describeSql(statements)
  const subject =
    location === undefined
      ? `the deferred statement ${sql === '' ? 'of Holdfast' : `'${sql}'`}`
      : `the statement deferred at ${location}`
  const { code, detail, data, cause } = error
  const located = new HoldfastError(code, { detail: `${subject} failed: ${detail}`, data, cause })
  located.stack = (stack ?? '').replace(/^.*/, () => `${located.name}: ${located.message}`)
  return located
}

const copies = new WeakSet<readonly unknown[]>()

/**
 * Copies a statement's parameters, so that the handler can change its objects before they are sent.
 *
 * @throws TypeError for an object that JSON cannot represent.
 */
export function copyStatement(statement: Statement): Statement {
  const { params = [] } = statement
  return copies.has(params) ? statement : { ...statement, params: params.map(copyParam) }
}

/** Returns a copy that is not copied again. The simulator recognizes a statement by this array. */
export function copyParams(params: readonly unknown[]): readonly unknown[] {
  const copy = copies.has(params) ? params : params.map(copyParam)
  copies.add(copy)
  return copy
}

/** It follows the conversions of `pg`. */
function copyParam(param: unknown): unknown {
  if (typeof param !== 'object' || param === null || isTemporal(param)) return param
  if (Array.isArray(param)) return param.map(copyParam)
  if (ArrayBuffer.isView(param))
    return Buffer.from(new Uint8Array(param.buffer, param.byteOffset, param.byteLength))
  if (types.isDate(param)) return toDate(param.getTime())
  return typeof Reflect.get(param, 'toPostgres') === 'function' ? param : JSON.stringify(param)
}
