/** The record of a run: what clients sent and received, and which faults were injected. */
import type { Operation } from '../support/histories/history.ts'
import type { TransferInput, TransferOutput } from './bank-model.ts'

/** One HTTP request. `failed` means that it had no effect, and `unknown` that it may have had one. */
export interface Attempt {
  readonly operation: 'append' | 'transfer' | 'order' | 'restock' | 'combined'
  /** The idempotency key, or the route of a request to the combined system. */
  readonly id: string
  readonly host: string
  readonly startedMs: number
  readonly endedMs: number
  readonly outcome: 'ok' | 'refused' | 'failed' | 'unknown'
  readonly code: string | undefined
}

/** The classes of faults, as the plot shows them. */
export const FAULT_CLASSES = [
  'partition',
  'one-way partition',
  'kill -9',
  'SIGSTOP',
  'clock skew',
  'switchover',
] as const

/** A fault, from its injection until it was removed. */
export interface FaultRecord {
  readonly name: string
  readonly class: (typeof FAULT_CLASSES)[number]
  readonly hosts: readonly string[]
  readonly startedMs: number
  readonly endedMs: number
}

/** Everything that the checks and the report read. It grows by about 20 attempts per second. */
export class History {
  /** In the order of completion. */
  readonly attempts: Attempt[] = []
  /** Each lasts from the first attempt until one was accepted or refused. */
  readonly transfers: Operation<TransferInput, TransferOutput>[] = []
  /** Every order ID that was returned for each idempotency key. */
  readonly orderIdsByKey = new Map<string, ReadonlySet<string>>()
  readonly faults: FaultRecord[] = []

  /** The attempts of an operation that started after a time. */
  since(operation: Attempt['operation'], startedMs: number): readonly Attempt[] {
    return this.attempts.filter(
      (each) => each.startedMs > startedMs && each.operation === operation,
    )
  }
}
