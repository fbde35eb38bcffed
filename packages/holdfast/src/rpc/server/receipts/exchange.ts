/**
 * Reads the receipts of a request, and writes their changes to its response.
 */
import {
  emittedAtMs,
  formatReceiptChanges,
  invalidTokenError,
  parseReceipts,
  RECEIPT_LIFETIME_MS,
  ReceiptSet,
} from '../../../db/positions/index.ts'
import type { Clock } from '../../../base/world/index.ts'
import { header } from '../../protocol/headers.ts'
import type { Reply } from '../../protocol/problem-details.ts'
import type { RequestContext } from '../types.ts'
import { readReceiptCookies, writeReceiptCookies } from './cookies.ts'

/** Returns the receipts in the header and the cookies. @throws HF_POSITION_INVALID (effect none) */
export function readReceipts(
  { request, unrestricted }: RequestContext,
  clock: Clock,
): ReceiptSet | undefined {
  const text = request.headers[header.receipts] ?? ''
  const { cookie } = unrestricted.headers
  if (text === '' && cookie === undefined) return undefined
  const listed = parseReceipts(text)
  if (listed === undefined) throw invalidTokenError(`${header.receipts} is malformed or too long`)
  const receipts = new ReceiptSet([...new Set([...listed, ...readReceiptCookies(cookie).values()])])
  const oldestMs = clock.wallMs() - RECEIPT_LIFETIME_MS
  receipts.remove(receipts.all.filter((each) => emittedAtMs(each) < oldestMs))
  return receipts
}

/** Adds the changes to a response. On a declared route they are also cookies. */
export function reportReceipts(
  { positions: { receipts }, route, unrestricted }: RequestContext,
  reply: Reply,
): void {
  const changes = receipts.changes()
  if (changes === undefined) return
  reply.headers[header.receipts] = formatReceiptChanges(changes)
  if (route.kind !== 'operation' || !route.isPublic) return
  const cookies = writeReceiptCookies(unrestricted.headers['cookie'], changes, receipts.all)
  reply.cookies = [...(reply.cookies ?? []), ...cookies]
}
