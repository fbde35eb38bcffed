/**
 * The interface through which handlers reach the sagas of their service. The `sagas` folder
 * implements it.
 */
import type { Database, Transaction } from '../../db/index.ts'
import { HoldfastError } from '../../base/errors/index.ts'
import type { Event, NamedOperation, SagaWaiter, SagaWriter } from '../../model/index.ts'
import type { ShardRouter } from './shards.ts'

/** One bucket of a sharded service, and the database that reaches it. */
export interface BucketScope {
  readonly bucket: number
  readonly database: Database
  readonly shards: Pick<ShardRouter, 'place'>
}

/** A delivered event that sagas may be waiting for. */
export interface SagaEvent {
  readonly declared: NamedOperation<Event>
  /** The payload as parsed by the event's schema. */
  readonly parsed: unknown
  /** The tenant on whose behalf the event was emitted. */
  readonly tenant: string | undefined
  readonly eventId: string
  /** The version and the JSON of the payload as it was delivered. */
  readonly version: number
  readonly payload: unknown
}

/** Creates the `sagas` object of handlers, and passes events to the sagas that wait for them. */
export interface SagaAccess {
  inTransaction(tx: Transaction): SagaWriter
  outsideTransaction(abort: { readonly aborted: boolean }): SagaWaiter
  signal(tx: Transaction, event: SagaEvent): Promise<void>
  /** Returns the access for handlers that run on one bucket. */
  forBucket?(scope: BucketScope): SagaAccess
}

const reject = (): Promise<never> =>
  Promise.reject(new HoldfastError('HF_SAGA_INVALID', { detail: 'this service runs no sagas' }))

/** The `sagas` object of a service that runs without a host. */
export const NO_SAGAS: SagaWriter & SagaWaiter = {
  get: reject,
  start: reject,
  cancel: reject,
  wait: reject,
}
