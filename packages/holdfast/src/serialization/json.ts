/**
 * JSON from strangers, and JSON that is always written the same way.
 *
 * Invariants:
 *   J1. What `parseJson` returns nests at most 64 deep, beside its envelope, and has no own key `__proto__`, so that code
 *       which walks or merges it neither overflows the stack nor changes a prototype.
 *   J2. `canonicalJson` depends on the value alone, not on the order in which it was built.
 *
 * Source: RFC 8259; the canonical form follows RFC 8785 in spirit (keys sorted by code unit).
 */
import { HoldfastError } from '../errors/index.ts'

/** Deeper than any document that people design; far below what overflows a recursive validator. */
export const DEPTH_MAX = 64

const utf8 = new TextDecoder('utf-8', { fatal: true })

/**
 * Reads bytes as one JSON document. `around` is how many levels of it are an envelope, which do not count.
 *
 * @throws HF_REQUEST_MALFORMED (effect none) if they are not UTF-8, not JSON, nested more than 64
 *   deep, or hold the key `__proto__`.
 */
export function parseJson(
  bytes: Uint8Array,
  { around = 0 }: { readonly around?: number } = {},
): unknown {
  let document: unknown
  try {
    document = JSON.parse(utf8.decode(bytes))
  } catch (cause) {
    throw malformed(`${bytes.length} bytes are not a JSON document in UTF-8`, cause)
  }
  checkShape(document, -around)
  return document
}

/** Refuses what would hurt whoever walks it. @throws HF_REQUEST_MALFORMED (effect none) */
export function checkShape(value: unknown, depth = 0): void {
  const flaw = flawOf(value, depth)
  if (flaw !== undefined) throw malformed(flaw)
}

/** Why nobody would read it; `undefined` if all do. Recursive, but never deeper than it allows. */
function flawOf(value: unknown, depth = 0): string | undefined {
  if (typeof value !== 'object' || value === null) return undefined
  if (depth >= DEPTH_MAX) return `the JSON nests more than ${DEPTH_MAX} levels deep`
  if (Array.isArray(value)) {
    for (const inner of value) {
      const flaw = flawOf(inner, depth + 1)
      if (flaw !== undefined) return flaw
    }
    return undefined
  }
  // Without a list of its keys or values: every input and every answer passes here.
  for (const key in value) {
    if (key === '__proto__') return "the JSON holds the key '__proto__'"
    const inner: unknown = Reflect.get(value, key)
    const flaw = typeof inner === 'object' ? flawOf(inner, depth + 1) : undefined
    if (flaw !== undefined) return flaw
  }
  return undefined
}

function malformed(detail: string, cause?: unknown): HoldfastError {
  return new HoldfastError('HF_REQUEST_MALFORMED', { detail, cause })
}

/** The value as it would be sent, with sorted keys. Numbers that JSON does not have are written, too. */
export function canonicalJson(value: unknown): string {
  if (typeof value === 'bigint') return `${value}n`
  if (typeof value === 'number') return String(value)
  if (typeof value !== 'object' || value === null) return JSON.stringify(value) ?? 'undefined'
  if (Array.isArray(value)) return `[${value.map(canonicalJson).join()}]`
  if ('toJSON' in value && typeof value.toJSON === 'function') return canonicalJson(value.toJSON())
  const fields = Object.entries(value)
    .filter(([, inner]) => inner !== undefined)
    .toSorted(([left], [right]) => (left < right ? -1 : 1))
    .map(([key, inner]) => `${JSON.stringify(key)}:${canonicalJson(inner)}`)
  return `{${fields.join()}}`
}

/** False where JSON leaves out what tells a value from others: in a `Map`, a function, or behind a class. */
export function isToldByJson(value: unknown): boolean {
  if (typeof value !== 'object' || value === null)
    return typeof value !== 'function' && typeof value !== 'symbol'
  if (Array.isArray(value)) return value.every(isToldByJson)
  if ('toJSON' in value && typeof value.toJSON === 'function') return true
  // A plain object of any realm: above it stands one prototype, or none.
  const above: unknown = Object.getPrototypeOf(value)
  const isPlain = above === null || Object.getPrototypeOf(above) === null
  return isPlain && Object.values(value).every(isToldByJson)
}
