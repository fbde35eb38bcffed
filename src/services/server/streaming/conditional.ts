/**
 * Evaluates the preconditions and the range of a request for a download.
 *
 * @see RFC 9110, sections 13.2.2 and 14
 */
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { parseHttpDateMs } from '../../../core/base/world/timestamp.ts'
import type { ByteRange } from '../../../calls/model/streamed-output.ts'

type Headers = Readonly<Record<string, string | undefined>>

/**
 * Compares a GET or HEAD request with the `ETag` and `Last-Modified` of its response.
 *
 * @throws HF_PRECONDITION_FAILED (effect none)
 */
export function isNotModified(request: Headers, response: Headers): boolean {
  const { 'if-match': required, 'if-none-match': cached } = request
  // Both comparisons are false if a date is missing or invalid.
  const ageAt = (name: string): number =>
    (parseHttpDateMs(request[name] ?? '') ?? NaN) -
    (parseHttpDateMs(response['last-modified'] ?? '') ?? NaN)
  const hasChanged =
    required === undefined
      ? ageAt('if-unmodified-since') < 0
      : !listTags(required).some((each) => each === '*' || isStrongMatch(each, response['etag']))
  if (hasChanged)
    throw new HoldfastError('HF_PRECONDITION_FAILED', { detail: 'the file has changed' })
  if (cached === undefined) return ageAt('if-modified-since') >= 0
  const current = response['etag']?.replace(/^W\//, '')
  return listTags(cached).some((each) => each === '*' || each.replace(/^W\//, '') === current)
}

/** Returns the range to send, or `undefined` for everything. Several ranges are answered with everything. */
export function selectRange(
  { range = '', 'if-range': known }: Headers,
  response: Headers,
  size: number,
): ByteRange | 'unsatisfiable' | undefined {
  const [, first = '', last = ''] = /^bytes=(\d{0,15})-(\d{0,15})$/i.exec(range) ?? []
  const isCurrent =
    known === undefined ||
    isStrongMatch(known, response['etag']) ||
    known === response['last-modified']
  if (first + last === '' || !isCurrent || size === 0) return undefined
  if (last !== '' && Number(last) < Number(first)) return undefined
  const start = first === '' ? Math.max(0, size - Number(last)) : Number(first)
  const end = first === '' || last === '' ? size - 1 : Math.min(size - 1, Number(last))
  return start < size ? { start, end } : 'unsatisfiable'
}

function listTags(text: string): readonly string[] {
  return text.match(/(?:W\/)?"[^"]*"|\*/g) ?? []
}

function isStrongMatch(one: string, other: string | undefined): boolean {
  return one === other && !one.startsWith('W/')
}
