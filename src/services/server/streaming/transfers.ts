/**
 * Bounds the uploads, downloads and event streams of one service instance. They last much longer than
 * requests, so they have their own slots and do not count as load.
 *
 * Invariants:
 *   transfer-slots-are-shared-fairly: When all slots of a kind are taken, a client gets one only from a client that has
 *     more.
 *   drain-ends-transfers: After `drain`, none starts, event streams end at once, and the others within `DRAIN_MS`.
 */
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Timers } from '../../../core/base/world/world.ts'
import { FairSlots } from '../../../core/http/fair-slots.ts'

const SLOTS = { uploads: 256, downloads: 1_024, 'event streams': 10_000 }

/** It leaves time for the rest of the shutdown within Docker's default of 10 s. */
const DRAIN_MS = 5_000

/** What is being transferred. */
export type TransferKind = keyof typeof SLOTS

/** Something that can be stopped early. */
export interface Transfer {
  stop(reason: HoldfastError): void
}

/** The transfers in progress. */
export class Transfers {
  readonly #timers: Timers
  readonly #slots = new Map<TransferKind, FairSlots<Transfer>>()
  readonly #open = new Map<Transfer, TransferKind>()
  #drained: Promise<void> | undefined
  #onIdle: (() => void) | undefined

  constructor(timers: Timers) {
    this.#timers = timers
  }

  get uploads(): number {
    return this.#slots.get('uploads')?.size ?? 0
  }

  /** Takes a slot until `leave`. @throws HF_DRAINING, HF_OVERLOADED (effect none) */
  enter(kind: TransferKind, client: string, transfer: Transfer): void {
    if (this.#drained !== undefined) throw drainingError()
    const slots = this.#slots.getOrInsertComputed(kind, () => new FairSlots(SLOTS[kind]))
    if (!slots.isFairToAdd(client)) throw overloadedError(kind)
    this.#open.set(transfer, kind)
    slots.add(client, transfer)?.stop(overloadedError(kind))
  }

  /** Frees the slot of a transfer, if it has one. */
  leave(transfer: Transfer): void {
    for (const slots of this.#slots.values()) slots.delete(transfer)
    this.#open.delete(transfer)
    if (this.#open.size === 0) this.#onIdle?.()
  }

  /** Resolves when all transfers have ended or been stopped. It can be called again. */
  drain(): Promise<void> {
    return (this.#drained ??= this.#stopAll())
  }

  async #stopAll(): Promise<void> {
    const reason = drainingError()
    for (const [transfer, kind] of this.#open) if (kind === 'event streams') transfer.stop(reason)
    if (this.#open.size === 0) return
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#onIdle = resolve
    await promise.finally(this.#timers.after(DRAIN_MS, resolve))
    for (const transfer of this.#open.keys()) transfer.stop(reason)
  }
}

function drainingError(): HoldfastError {
  return new HoldfastError('HF_DRAINING', {
    detail: 'the service is shutting down',
    retryHint: 'elsewhere',
  })
}

function overloadedError(kind: TransferKind): HoldfastError {
  const detail = `this instance has ${SLOTS[kind]} ${kind}, which is the limit`
  return new HoldfastError('HF_OVERLOADED', { detail, retryHint: 'elsewhere' })
}
