/**
 * Receipts: the events of a caller's commands that a read model is not yet known to have applied.
 *
 * A receipt has 40 hexadecimal digits: the ID of the inbox row that the reader commits with the
 * event's effect, and a hash of the reader's name. That ID begins with the event's time, so receipts
 * sort by age. Generated clients implement the same rules. ADR 0092 has the rejected alternatives.
 *
 * Invariants:
 *   receipts-are-never-silently-dropped: A receipt leaves a set only if its event was applied, if it has expired, or if
 *     the set gets a placeholder for the same reader that is at least as young.
 *   placeholder-means-stale: A placeholder matches no inbox row, so its reader reports stale data until it expires. A
 *     caller that may have written without getting receipts has one for every reader.
 *   receipt-changes-commute: A response lists additions and removals, so concurrent responses can arrive in any order.
 */
import { hash } from 'node:crypto'
import { RECEIPT_LIFETIME_MS } from '../../core/jobs/receipts.ts'

/** The most receipts that a caller keeps, apart from one placeholder for each reader. */
const KEPT_MAX = 32

/** With these limits, a response's header fits into nginx's default buffer of 4 kB. */
const ADDED_MAX = 16
const CHANGES_MAX = 18

/** The most entries that are read from a header. */
const ENTRIES_MAX = 128

const TIME_DIGITS = 12
const ID_DIGITS = 32

/** The header of a caller that keeps receipts, but has none. */
export const NO_RECEIPTS = 'none'

/** The suffix of a placeholder that applies to every reader. */
const ANY_READER = '00000000'

/** Returns the placeholder for whatever a caller may have written until now, in any service. */
export function unknownWrites(nowMs: number): string {
  return Math.floor(nowMs).toString(16).padStart(TIME_DIGITS, '0').padEnd(40, '0')
}

/** True for a result of `unknownWrites`. */
export function isUnknownWrites(receipt: string): boolean {
  return receipt.endsWith(ANY_READER) && isPlaceholder(receipt)
}

/** True if a receipt no longer counts. */
export function hasExpired(receipt: string, nowMs: number): boolean {
  return emittedAtMs(receipt) < nowMs - RECEIPT_LIFETIME_MS
}

function isReceipt(text: string): boolean {
  return /^[0-9a-f]{40}$/.test(text)
}

/** Parses a request's header. Returns `undefined` if it is malformed or too long. */
export function parseReceipts(text: string): readonly string[] | undefined {
  const entries =
    text === '' || text === NO_RECEIPTS
      ? []
      : text.split(',', ENTRIES_MAX + 1).map((each) => each.trim())
  return entries.length <= ENTRIES_MAX && entries.every(isReceipt) ? entries : undefined
}

/** Returns the digits with which all receipts for this service end. */
export function readerSuffix(service: string): string {
  return hash('sha256', service).slice(0, 8)
}

/** Returns the ID of the inbox row that a receipt waits for, without hyphens. */
export function inboxIdOf(receipt: string): string {
  return receipt.slice(0, ID_DIGITS)
}

/** Returns when a receipt's event was emitted, in milliseconds since the Unix epoch. */
export function emittedAtMs(receipt: string): number {
  return Number.parseInt(receipt.slice(0, TIME_DIGITS), 16)
}

/** Returns the receipt that stands for unknown events of the same reader, up to the same time. */
export function toPlaceholder(receipt: string): string {
  return receipt.slice(0, TIME_DIGITS).padEnd(ID_DIGITS, '0') + receipt.slice(ID_DIGITS)
}

/** True for a result of `toPlaceholder`. */
export function isPlaceholder(receipt: string): boolean {
  return receipt === toPlaceholder(receipt)
}

/**
 * Keeps the youngest receipts, by default as many as one response can add, and replaces the rest
 * (receipts-are-never-silently-dropped).
 */
export function compactReceipts(
  receipts: readonly string[],
  countMax: number = ADDED_MAX,
): readonly string[] {
  const sorted = [...new Set(receipts)].toSorted()
  const kept = sorted.filter((each) => !isPlaceholder(each)).slice(-countMax)
  const rest = sorted.filter((each) => !kept.includes(each))
  const youngestByReader = new Map(rest.map((each) => [each.slice(ID_DIGITS), toPlaceholder(each)]))
  return [...youngestByReader.values(), ...kept]
}

/** What a response tells its caller. */
export interface ReceiptChanges {
  readonly added: readonly string[]
  readonly removed: readonly string[]
}

/** Returns the header of a response, in which a removal has a minus sign. */
export function formatReceiptChanges({ added, removed }: ReceiptChanges): string {
  return [...added, ...removed.map((each) => `-${each}`)].join(',')
}

/** The receipts of one caller. */
export class ReceiptSet {
  readonly #initial: readonly string[]
  #all: readonly string[]

  constructor(initial: readonly string[] = []) {
    this.#initial = initial
    this.#all = initial
  }

  /** The current receipts. The array is immutable. */
  get all(): readonly string[] {
    return this.#all
  }

  add(receipts: readonly string[]): void {
    if (receipts.length > 0) this.#all = compactReceipts([...this.#all, ...receipts], KEPT_MAX)
  }

  remove(receipts: readonly string[]): void {
    if (receipts.length > 0) this.#all = this.#all.filter((each) => !receipts.includes(each))
  }

  /** Applies the header of a response. */
  absorb(text: string): void {
    const entries = text.split(',', ENTRIES_MAX)
    this.remove(entries.filter((each) => each.startsWith('-')).map((each) => each.slice(1)))
    this.add(entries.filter(isReceipt))
  }

  /** Returns the changes since the set was created. A later response repeats removals that do not fit. */
  changes(): ReceiptChanges | undefined {
    if (this.#all === this.#initial) return undefined
    const added = compactReceipts(this.#all.filter((each) => !this.#initial.includes(each)))
    const removed = this.#initial.filter((each) => !this.#all.includes(each))
    if (added.length + removed.length === 0) return undefined
    return { added, removed: removed.slice(0, Math.max(0, CHANGES_MAX - added.length)) }
  }
}
