/**
 * Carries receipts in cookies, so that browsers read their writes without any code.
 *
 * Each receipt has its own cookie, because concurrent responses would overwrite a shared one. The
 * names are a fixed set, because a burst of commands could otherwise make a browser evict the user's
 * session, or send more than a proxy accepts. The cookies grant nothing, so they are not `Secure`, and
 * also work over plain HTTP.
 */
import {
  inboxIdOf,
  isReceipt,
  RECEIPT_LIFETIME_MS,
  type ReceiptChanges,
} from '../../../db/positions/index.ts'
import { formatCookie } from '../http/cookies.ts'

const PREFIX = 'hf-receipt'
const NAMES = Array.from({ length: 64 }, (_, index) => `${PREFIX}${index}`)

/** Returns the receipts by cookie name. A malformed one is skipped, because a user cannot correct it. */
export function readReceiptCookies(header = ''): ReadonlyMap<string, string> {
  const found = new Map<string, string>()
  if (!header.includes(PREFIX)) return found
  for (const pair of header.split(';')) {
    const [name = '', value = ''] = pair.trim().split('=')
    if (isReceipt(value) && NAMES.includes(name)) found.set(name, value)
  }
  return found
}

/** True if a `Cookie` header has anything but receipts. */
export function hasOtherCookies(header: string | undefined): boolean {
  return header !== undefined && header.split(';').length > readReceiptCookies(header).size
}

/** Returns the `Set-Cookie` values for the changes. `current` has the receipts that must stay. */
export function writeReceiptCookies(
  header: string | undefined,
  { added, removed }: ReceiptChanges,
  current: readonly string[],
): readonly string[] {
  const sent = [...readReceiptCookies(header)]
  const free = NAMES.filter((name) => !sent.some(([taken]) => taken === name))
  const obsolete = sent.filter(([, receipt]) => !current.includes(receipt)).map(([name]) => name)
  const cookies = new Map<string, string>()
  for (const [name, receipt] of sent)
    if (removed.includes(receipt)) cookies.set(name, `${name}=; Max-Age=0; Path=/`)
  for (const receipt of added) {
    // A concurrent query may be deleting an obsolete cookie, so those are the last resort.
    const names = free.length > 0 ? free : obsolete
    // The ID ends in a hash, so concurrent commands rarely choose the same name.
    const [name] = names.splice(Number.parseInt(inboxIdOf(receipt).slice(-4), 16) % names.length, 1)
    if (name !== undefined)
      cookies.set(
        name,
        formatCookie(name, receipt, { maxAge: `${RECEIPT_LIFETIME_MS}ms`, secure: false }),
      )
  }
  return [...cookies.values()]
}
