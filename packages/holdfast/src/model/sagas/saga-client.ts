/**
 * The `sagas` object of a handler's context, which starts, reads, awaits and cancels sagas.
 */
import type { Duration } from '../../base/time/index.ts'
import type { ListOptions } from '../jobs/job-client.ts'

/** Identifies a declared saga and carries the types of its state. */
export interface SagaReference<Input = never, State = unknown> {
  readonly name: string
  /** Never present at run time. */
  readonly '~types'?: (input: Input) => State
}

/** `completed`, `compensated` and `abandoned` are final, except that a parent can undo its completed child. Only an operator abandons a saga. */
export type SagaStatus = 'running' | 'compensating' | 'completed' | 'compensated' | 'abandoned'

/** Why a saga is compensated. */
export interface SagaFailure {
  /**
   * - `refused`: a call returned a business error.
   * - `aborted`: a step returned `abort(code)`.
   * - `failed`: a step used up its retries, or a loop exceeded its `max`.
   * - `timeout`: a wait or the whole saga timed out.
   * - `canceled`: a handler or an operator canceled the saga.
   */
  readonly reason: 'refused' | 'aborted' | 'failed' | 'timeout' | 'canceled'
  /** The step's name, unless the whole saga timed out or was canceled. */
  readonly step?: string
  /** The code of the business error, or the code that was passed to `abort`. */
  readonly code?: string
  /** The data of the business error, as JSON. */
  readonly data?: unknown
  /** A description for operators. */
  readonly message: string
}

/** A saga at one moment. */
export interface SagaSnapshot<State> {
  readonly id: string
  readonly status: SagaStatus
  /**
   * The current state. For a completed saga, this is its result. If another release stored a state
   * that does not match this release's schema, reading this property throws HF_SAGA_INVALID.
   */
  readonly state: State
  /** Set if the status is `compensating` or `compensated`. */
  readonly failure: SagaFailure | undefined
  /** Set if the saga keeps failing or needs an operator. */
  readonly stuckReason: string | undefined
}

/** The result of starting a saga. */
export interface StartedSaga {
  readonly id: string
  /** False if the saga had already been started with the same state. */
  readonly isNew: boolean
}

/**
 * The result of canceling a saga.
 *
 * - `canceled`: the saga is or will be compensated.
 * - `pending`: the pivot is in progress. The saga is compensated only if the pivot fails. A saga
 *   with `repeatWhile` also returns this after its pivot: it finishes its cycle, and starts no step of the next.
 * - `too-late`: the saga has passed its pivot, has completed or was abandoned.
 * - `not-found`: no saga has this ID.
 */
export type CancelSagaResult = 'canceled' | 'pending' | 'too-late' | 'not-found'

/** Reads the sagas of this service. Each tenant has its own IDs, and sees only its own sagas. */
export interface SagaReader {
  /** Returns a saga, or `undefined` if it has not started or is no longer retained. */
  get<State>(
    saga: SagaReference<never, State>,
    id: string,
  ): Promise<SagaSnapshot<State> | undefined>
  /** Lists sagas in the order of their IDs. @throws HF_SAGA_INVALID (effect none) if an option is invalid. */
  list<State>(
    saga: SagaReference<never, State>,
    options?: ListOptions<SagaStatus>,
  ): Promise<SagaSnapshot<State>[]>
}

/** Starts and cancels sagas in the handler's transaction. */
export interface SagaWriter extends SagaReader {
  /**
   * Starts a saga if the transaction commits. Starting the same ID again has no effect.
   *
   * @throws HF_SAGA_INVALID if the state or the ID is invalid.
   * @throws HF_SAGA_CONFLICT if the ID was already started with a different state or by another user.
   */
  start<Input>(saga: SagaReference<Input>, state: NoInfer<Input>): Promise<StartedSaga>
  /** Cancels a saga if the transaction commits. */
  cancel(saga: SagaReference, id: string): Promise<CancelSagaResult>
}

/** Reads and awaits sagas in a prepare phase, which holds no transaction. */
export interface SagaWaiter extends SagaReader {
  /**
   * Waits until a saga has finished or `timeout` has passed, and then returns it like `get`. Check
   * the `status` of the result. The wait also ends shortly before the request's deadline.
   *
   * @param options - `timeout` defaults to 60 seconds. With `step`, the wait also ends when the saga has
   *   reached the step with this name in its current cycle, and `hasReachedStep` says whether it has.
   * @throws HF_SAGA_INVALID (effect none) if the saga has no such step.
   */
  wait<State>(
    saga: SagaReference<never, State>,
    id: string,
    options?: { readonly timeout?: Duration; readonly step?: string },
  ): Promise<(SagaSnapshot<State> & { readonly hasReachedStep?: boolean }) | undefined>
}
