/**
 * The position token: for each service, how far a caller has written or read that service's database.
 *
 * Its text is `orders=7412345678901234567.1.9f2c41d0.16b3748,profiles=latest`. A position is the
 * cluster's system identifier, the timeline, optionally the server, and the LSN in hexadecimal. A token
 * is not signed, because it grants nothing: it only makes its own request wait, or fail.
 *
 * Invariants:
 *   token-size-is-bounded: A token has at most `TOKEN_ENTRIES_MAX` entries, and its text at most 4,000 characters.
 *   lsns-compare-within-one-timeline: LSNs are compared only within one cluster and timeline.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'

/** A place in the write-ahead log of one cluster. */
export interface WalPosition {
  readonly kind: 'wal'
  readonly cluster: string
  readonly timeline: number
  readonly lsn: bigint
  /** If a primary reported the position: a hash that changes when that server restarts. */
  readonly server?: string
}

/** `latest` stands for a position that was not measured. The primary's current one includes it. */
export type Position = WalPosition | { readonly kind: 'latest' }

/** Positions by service name, from the least to the most recently changed. */
export type PositionToken = ReadonlyMap<string, Position>

/** The token of a caller that has seen nothing. */
export const EMPTY_TOKEN: PositionToken = new Map()

/** The most services that one token describes. */
export const TOKEN_ENTRIES_MAX = 32

const ENTRY =
  /^(\w{1,63})=(?:latest|(\d{1,20})\.(\d{1,10})\.(?:([0-9a-f]{1,8})\.)?([0-9a-f]{1,16}))$/

/** Returns `undefined` if the text is not a token. */
export function parseToken(text: string): PositionToken | undefined {
  const entries = text.split(',', TOKEN_ENTRIES_MAX + 1)
  if (entries.length > TOKEN_ENTRIES_MAX) return undefined
  const token = new Map<string, Position>()
  for (const entry of entries) {
    const [, service, cluster, timeline, server, lsn] = ENTRY.exec(entry.trim()) ?? []
    if (service === undefined || token.has(service)) return undefined
    token.set(
      service,
      cluster === undefined
        ? { kind: 'latest' }
        : {
            kind: 'wal',
            cluster,
            timeline: Number(timeline),
            lsn: BigInt(`0x${lsn}`),
            ...(server === undefined ? {} : { server }),
          },
    )
  }
  return token
}

/** Returns the text of a token. */
export function formatToken(token: PositionToken): string {
  return Array.from(token, ([service, at]) =>
    at.kind === 'latest'
      ? `${service}=latest`
      : `${service}=${at.cluster}.${at.timeline}.${at.server === undefined ? '' : `${at.server}.`}${at.lsn.toString(16)}`,
  ).join(',')
}

/** True if the LSNs of the two positions can be compared (lsns-compare-within-one-timeline). */
export function isSameTimeline(one: WalPosition, other: WalPosition): boolean {
  return one.cluster === other.cluster && one.timeline === other.timeline
}

/** True if a database at `actual` is known to have everything up to `required`. */
export function includes(actual: Position, required: Position): boolean {
  if (actual.kind === 'latest' || required.kind === 'latest') return false
  return isSameTimeline(actual, required) && actual.lsn >= required.lsn
}

/** Creates the error for a token that this database cannot have issued. */
export function invalidTokenError(detail: string): HoldfastError {
  return new HoldfastError('HF_POSITION_INVALID', { detail, retryHint: 'never' })
}

/** True for the errors that a caller's own token causes. */
export function isPositionError({ code }: HoldfastError): boolean {
  return code === 'HF_POSITION_INVALID' || code === 'HF_POSITION_LOST'
}
