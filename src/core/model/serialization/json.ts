/**
 * Parses untrusted JSON, and writes canonical JSON.
 *
 * Invariants:
 *   parsed-json-is-safe: The result of `parseJson` nests at most 64 levels deep, not counting its envelope, and has no
 *     own key `__proto__`. Code that traverses or merges it therefore cannot overflow the stack or change a prototype.
 *   canonical-json-ignores-key-order: `canonicalJson` depends only on the value, not on the order in which its keys
 *     were added.
 *
 * Source: RFC 8259. The canonical form sorts keys by code unit, as RFC 8785 does.
 */
import { HoldfastError } from '../../base/errors/error.ts'

/**
 * The maximum nesting depth. It exceeds that of realistic documents and is too small to overflow a
 * recursive validator.
 */
export const DEPTH_MAX = 64

const utf8 = new TextDecoder('utf-8', { fatal: true })

/**
 * Parses bytes as one JSON document. `envelopeDepth` is the number of outer levels that do not
 * count toward the depth limit.
 *
 * @throws HF_REQUEST_MALFORMED (effect none) if the bytes are not JSON in UTF-8, nest more than 64
 *   levels deep, or contain the key `__proto__`.
 */
export function parseJson(
  bytes: Uint8Array,
  { envelopeDepth = 0 }: { readonly envelopeDepth?: number } = {},
): unknown {
  let document: unknown
  try {
    document = JSON.parse(utf8.decode(bytes))
  } catch (cause) {
    throw malformedError(`the body (${bytes.length} bytes) is not valid JSON in UTF-8`, cause)
  }
  checkShape(document, -envelopeDepth)
  return document
}

/**
 * Checks that parsed JSON is safe to traverse and merge (parsed-json-is-safe).
 *
 * @throws HF_REQUEST_MALFORMED (effect none)
 */
export function checkShape(value: unknown, depth = 0): void {
  const problem = findProblem(value, depth)
  if (problem !== undefined) throw malformedError(problem)
}

/** Describes the first violation of `parsed-json-is-safe`, if there is one. The recursion stops at `DEPTH_MAX`. */
function findProblem(value: unknown, depth = 0): string | undefined {
  if (typeof value !== 'object' || value === null) return undefined
  if (depth >= DEPTH_MAX) return `the JSON nests more than ${DEPTH_MAX} levels deep`
  if (Array.isArray(value)) {
    for (const inner of value) {
      const problem = findProblem(inner, depth + 1)
      if (problem !== undefined) return problem
    }
    return undefined
  }
  // `for...in` avoids allocating an array of keys. This runs for every request and response.
  for (const key in value) {
    if (key === '__proto__') return "the JSON contains the key '__proto__'"
    const inner: unknown = Reflect.get(value, key)
    const problem = typeof inner === 'object' ? findProblem(inner, depth + 1) : undefined
    if (problem !== undefined) return problem
  }
  return undefined
}

function malformedError(detail: string, cause?: unknown): HoldfastError {
  return new HoldfastError('HF_REQUEST_MALFORMED', { detail, cause })
}

/**
 * Returns the value as JSON with sorted keys. It also writes `NaN`, infinities and bigints, which
 * JSON cannot hold.
 */
export function canonicalJson(value: unknown): string {
  if (typeof value === 'bigint') return `${value}n`
  if (typeof value === 'number') return String(value)
  if (typeof value !== 'object' || value === null) return JSON.stringify(value) ?? 'undefined'
  if (Array.isArray(value)) return `[${value.map(canonicalJson).join()}]`
  if ('toJSON' in value && typeof value.toJSON === 'function') return canonicalJson(value.toJSON())
  let fields = ''
  for (const key of Object.keys(value).toSorted()) {
    const inner: unknown = Reflect.get(value, key)
    if (inner !== undefined)
      fields += `${fields && ','}${JSON.stringify(key)}:${canonicalJson(inner)}`
  }
  return `{${fields}}`
}

/**
 * Returns false if JSON would lose part of the value, such as a `Map`, a function or the state of a
 * class instance.
 */
export function isRepresentableAsJson(value: unknown): boolean {
  if (typeof value !== 'object' || value === null)
    return typeof value !== 'function' && typeof value !== 'symbol'
  if (Array.isArray(value)) return value.every(isRepresentableAsJson)
  if ('toJSON' in value && typeof value.toJSON === 'function') return true
  // A plain object of any realm has at most one object in its prototype chain.
  const prototype: unknown = Object.getPrototypeOf(value)
  const isPlain = prototype === null || Object.getPrototypeOf(prototype) === null
  return isPlain && Object.values(value).every(isRepresentableAsJson)
}
