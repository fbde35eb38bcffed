/**
 * What the error of a client means that sent one request: its status, and what its answer's headers hint at.
 *
 * Intuition: most clients put the answer into what they throw, each in its own place. Where no status is
 * found the request may have been executed.
 *
 * Invariant: whoever sent more than one request proves nothing by the failure of one of them. So nobody's
 * errors are read like this unless he says that he sends one.
 */
import { readHint } from '../protocol/retry-hints.ts'
import type { Thrown } from '../protocol/status.ts'

/** Codes of Node and undici for a connection that was never made. */
const unconnected: ReadonlySet<unknown> = new Set([
  'ECONNREFUSED',
  'ENOTFOUND',
  'EAI_AGAIN',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'UND_ERR_CONNECT_TIMEOUT',
])

/**
 * Reads the error of a function that sends one request and does nothing else: a `status`, `statusCode`
 * or `response.status`, as most clients put it there, with the headers beside it, or a connection that was
 * never made.
 *
 * Not the default: of a function that sends two requests, the first may have acted when the second was
 * refused.
 *
 * @example
 * const stripe = wrap(pay, { charge }, { meaningOf: ofOneRequest })
 */
export function ofOneRequest(error: unknown): Thrown {
  const status = [
    field(error, 'status'),
    field(error, 'statusCode'),
    field(error, 'response', 'status'),
  ]
  const found = status.find((each) => typeof each === 'number')
  if (found !== undefined) {
    const headers = field(error, 'headers') ?? field(error, 'response', 'headers')
    return readHint(found, headersIn(headers))
  }
  const isUnconnected = unconnected.has(field(error, 'code') ?? field(error, 'cause', 'code'))
  return { means: isUnconnected ? 'unsent' : 'unknown' }
}

function field(value: unknown, ...path: readonly string[]): unknown {
  return path.reduce<unknown>(
    (inner, name) =>
      typeof inner === 'object' && inner !== null ? Reflect.get(inner, name) : undefined,
    value,
  )
}

/** The texts among the headers, whether they are an object or something that gives pairs, as `Headers`. */
function headersIn(found: unknown): Readonly<Record<string, string>> {
  if (typeof found !== 'object' || found === null) return {}
  const pairs: readonly unknown[] = isIterable(found) ? [...found] : Object.entries(found)
  return Object.fromEntries(pairs.filter(isTexts).map(([name, text]) => [name.toLowerCase(), text]))
}

function isIterable(found: object): found is Iterable<unknown> {
  return Symbol.iterator in found
}

function isTexts(pair: unknown): pair is readonly [string, string] {
  return Array.isArray(pair) && typeof pair[0] === 'string' && typeof pair[1] === 'string'
}
