/**
 * How an answer says that it is less than its callee would have said: a declared fallback, or what was known
 * some time ago.
 *
 * Invariants:
 *   G1. Of several the worst is told: an old answer was true once, a fallback never was.
 *   G2. What is neither of the two words says nothing.
 *
 * Source: `Age` of RFC 9111, in whole seconds, and code 110 of `Warning`, with which caches mark what is stale.
 */
import { header } from './headers.ts'

/** What the answer is made of; how old in whole seconds. */
export type Degradation = 'fallback' | `stale;age=${number}`

/** For an answer of this age. Rounded up: it is never older than it says. */
export function staleFor(ageMs: number): Degradation {
  return `stale;age=${Math.ceil(ageMs / 1_000)}`
}

/** The worse of two. */
export function worse(one: Degradation | undefined, other: Degradation): Degradation {
  if (one === undefined || other === 'fallback') return other
  return one === 'fallback' || ageOf(one) >= ageOf(other) ? one : other
}

const STALE = /^stale;age=(\d{1,9})$/

function ageOf(text: string | undefined): number {
  return Number(STALE.exec(text ?? '')?.[1] ?? Number.NaN)
}

/** What an answer says of itself, in our words or in those of a cache that stands before a stranger. */
export function readDegraded(
  headers: Readonly<Record<string, string | undefined>>,
): Degradation | undefined {
  const text = headers[header.degraded]
  const warning = headers['warning']
  if (text === undefined && warning === undefined) return undefined
  if (text === 'fallback') return text
  const ageS = ageOf(text)
  if (ageS >= 0) return `stale;age=${ageS}`
  return warning?.startsWith('110 ') === true ? agedBy(headers['age']) : undefined
}

function agedBy(age: string | undefined): Degradation {
  return `stale;age=${/^\d{1,9}$/.test(age ?? '') ? Number(age) : 0}`
}
