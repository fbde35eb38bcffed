/**
 * The `holdfast-degraded` header, which marks a response as a declared fallback or as stale cached
 * data.
 *
 * Invariants:
 *   worst-degradation-is-reported: If several degradations apply, the worst is reported. A fallback is worse than stale
 *     data, which was correct at one time.
 *   unknown-degradations-are-ignored: Any other header value is ignored.
 *
 * Based on the `Age` header of RFC 9111, in whole seconds, and on `Warning` code 110, which caches
 * use to mark stale responses.
 */
import { header } from '../../core/http/headers.ts'

/** How a response is degraded. The age is in whole seconds. */
export type Degradation = 'fallback' | `stale;age=${number}`

/**
 * Returns the value for a stale response. The age is rounded up, so the data is never older than
 * reported.
 */
export function staleDegradation(ageMs: number): Degradation {
  return `stale;age=${Math.ceil(ageMs / 1_000)}`
}

/** Returns the worse of two degradations. */
export function worseDegradation(one: Degradation | undefined, other: Degradation): Degradation {
  if (one === undefined || other === 'fallback') return other
  return one === 'fallback' || ageOf(one) >= ageOf(other) ? one : other
}

const STALE = /^stale;age=(\d{1,9})$/

function ageOf(text: string | undefined): number {
  return Number(STALE.exec(text ?? '')?.[1] ?? Number.NaN)
}

/**
 * Reads the degradation from Holdfast's header, or from the headers of an HTTP cache in front of an
 * external service.
 */
export function readDegraded(
  headers: Readonly<Record<string, string | undefined>>,
): Degradation | undefined {
  const text = headers[header.degraded]
  const warning = headers['warning']
  if (text === undefined && warning === undefined) return undefined
  if (text === 'fallback') return text
  const ageS = ageOf(text)
  if (ageS >= 0) return `stale;age=${ageS}`
  return warning?.startsWith('110 ') === true ? staleFromAgeHeader(headers['age']) : undefined
}

function staleFromAgeHeader(age: string | undefined): Degradation {
  return `stale;age=${/^\d{1,9}$/.test(age ?? '') ? Number(age) : 0}`
}
