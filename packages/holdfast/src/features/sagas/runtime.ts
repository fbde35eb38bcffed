/**
 * Gives the handlers of a running service access to its sagas, and connects them to its worker.
 */
import { qualifyId } from '../../execution/auth/index.ts'
import type { DeliveredEvent, ServiceContext } from '../../execution/context/index.ts'
import { type Database, frameworkExecutor, type Transaction } from '../../db/index.ts'
import {
  assertKnownOptions,
  flattenSteps,
  type Saga,
  type SagaReference,
  type sagaSignals,
  type SagaSnapshot,
  type SagaStatus,
  type SagaWaiter,
  type SagaWriter,
} from '../../model/index.ts'
import { currentContext, currentPrincipal, type SagaChange } from '../../telemetry/index.ts'
import { Deadline, type Duration, durationMs } from '../../base/time/index.ts'
import { exponentialBackoffMs, Wakeup } from '../../base/async/index.ts'
import type { JobRuntime } from '../jobs/index.ts'
import type { ClaimedSaga, StoredContext } from './store.ts'
import { cancelSaga, getSaga, insertSaga, listTenantSagas, readSaga } from './client.ts'
import { type SignalResult, signalSaga } from './signals.ts'
import { checkIdentifier, invalidValue } from './values.ts'

/** A saga that finishes in another process is noticed by polling, at intervals up to this. */
const WAIT_POLL_MS_MAX = 500
const WAIT_POLL_MS_FIRST = 50

/** The part of a request's remaining time that a wait may use. The handler needs the rest. */
const WAIT_DEADLINE_RATIO = 0.8

/** The sagas of one database of a running service. */
export class SagaRuntime {
  /** Called after a commit that made a saga ready, with its stored ID. The worker sets it. */
  onReady: (name: string, id: string) => void = () => {}
  readonly jobs: JobRuntime
  readonly #context: Pick<ServiceContext, 'service' | 'database' | 'world' | 'onTelemetry'>
  /** The waits in progress, by saga name and ID. Each belongs to a request in flight. */
  readonly #waits = new Map<string, Set<Wakeup>>()

  constructor(
    context: Pick<ServiceContext, 'service' | 'database' | 'world' | 'onTelemetry'>,
    jobs: JobRuntime,
  ) {
    this.jobs = jobs
    this.#context = context
  }

  inTransaction(
    context: ServiceContext,
    tx: Transaction,
    origin?: Pick<StoredContext, 'parent' | 'parentKey'>,
  ): SagaWriter {
    const executor = frameworkExecutor(tx)
    return {
      get: async (reference, id) => getSaga(executor, this.#declared(reference), id),
      list: async (reference, options = {}) =>
        listTenantSagas(executor, this.#declared(reference), options),
      start: async (reference, state) => {
        const saga = this.#declared(reference)
        const started = await insertSaga(executor, saga, state, {
          origin,
          check: (parsed) => assertInBucket(saga, parsed, context),
        })
        if (started.isNew) tx.afterCommit(this.#announce(saga, toStoredId(started.id), 'started'))
        return started
      },
      cancel: async (reference, id) => {
        const { name } = this.#declared(reference)
        const reason = `Canceled by ${currentContext()?.operation ?? 'a handler'}`
        const storedId = toStoredId(id)
        tx.afterCommit(() => this.onReady(name, storedId))
        return cancelSaga(executor, { name, id: storedId }, reason)
      },
    }
  }

  outsideTransaction(abort: { readonly aborted: boolean }, database: Database): SagaWaiter {
    return {
      get: async (reference, id) => getSaga(database, this.#declared(reference), id),
      list: async (reference, options = {}) =>
        listTenantSagas(database, this.#declared(reference), options),
      wait: async (reference, id, options = {}) => {
        assertKnownOptions('sagas.wait', options, ['timeout', 'step'])
        return this.#wait(this.#declared(reference), id, options, {
          abort,
          database,
        })
      },
    }
  }

  /** Stores an event for the sagas that wait for it. */
  async signal(tx: Transaction, delivered: DeliveredEvent): Promise<void> {
    const { subscription, event: parsed, context, envelope } = delivered
    const { id: eventId, version = 1, payload = null } = envelope
    const tenant = context.principal?.tenant
    const event = `${subscription.event.contract}.${subscription.event.name}`
    for (const saga of this.#context.service.sagas) {
      const addressees = flattenSteps(saga.steps).flatMap((step) =>
        (step.kind === 'wait' ? step.signals : [])
          .filter((each) => `${each.event.contract}.${each.event.name}` === event)
          .flatMap((each) => findAddressee(each, parsed, tenant) ?? [])
          .map((id) => ({ id, wait: step.name })),
      )
      for (const [id, selecting] of Map.groupBy(addressees, (each) => each.id)) {
        const stored = {
          eventId,
          version,
          payload,
          event,
          waits: selecting.map(({ wait }) => wait),
        }
        const result = await signalSaga(frameworkExecutor(tx), saga, id, stored)
        tx.afterCommit(this.#announce(saga, id, ...describeSignal(stored, result)))
      }
    }
  }

  /** Wakes the requests and the parent that wait for a saga that this process has finished. */
  notify({ name, id, context: { parent } }: ClaimedSaga, status: SagaStatus): void {
    if (!isFinished(status)) return
    if (parent !== undefined) this.onReady(parent.name, parent.id)
    for (const wakeup of this.#waits.get(`${name}/${id}`) ?? []) wakeup.signal()
  }

  async #wait<State>(
    saga: Saga<never, State>,
    id: string,
    { timeout = '60s', step }: { readonly timeout?: Duration; readonly step?: string },
    {
      abort,
      database,
    }: { readonly abort: { readonly aborted: boolean }; readonly database: Database },
  ): Promise<SagaSnapshot<State> | undefined> {
    if (step !== undefined && !flattenSteps(saga.steps).some(({ name }) => name === step))
      throw invalidValue(`'${saga.name}' has no step '${step}' to wait for`)
    const { world } = this.#context
    const allowedMs = (currentContext()?.deadline?.remainingMs() ?? Infinity) * WAIT_DEADLINE_RATIO
    const deadline = Deadline.in(world.clock, Math.min(durationMs(timeout), allowedMs))
    const key = `${saga.name}/${toStoredId(id)}`
    const wakeup = new Wakeup()
    const waits = this.#waits.get(key) ?? new Set()
    this.#waits.set(key, waits.add(wakeup))
    try {
      for (let polls = 0; ; polls += 1) {
        const delayMs = exponentialBackoffMs(WAIT_POLL_MS_FIRST, polls, WAIT_POLL_MS_MAX)
        const found = await readSaga(database, saga, id, { step })
        if (found === undefined || found.hasReachedStep === true || isFinished(found.status))
          return found
        if (deadline.hasPassed() || abort.aborted) return found
        await wakeup.wait(world.timers, Math.min(delayMs, deadline.remainingMs()))
      }
    } finally {
      waits.delete(wakeup)
      if (waits.size === 0) this.#waits.delete(key)
    }
  }

  #declared<Input, State>(reference: SagaReference<Input, State>): Saga<Input, State> {
    const { service } = this.#context
    // The reference is the declared saga itself, so it has the same type parameters.
    if (service.sagas.some((each) => Object.is(each, reference)))
      return reference as Saga<Input, State>
    throw invalidValue(`'${reference.name}' is not in the \`sagas\` of service '${service.name}'`)
  }

  /** Returns the callback that reports a change and wakes the worker after the commit. */
  #announce({ name }: Saga, id: string, change: SagaChange, detail?: string): () => void {
    const { service, onTelemetry } = this.#context
    const traceId = currentContext()?.trace.traceId
    return () => {
      const saga = { service: service.name, saga: name, id }
      onTelemetry({ type: 'saga', ...saga, change, step: undefined, detail, traceId })
      this.onReady(name, id)
    }
  }
}

/** A saga commits with the handler that starts it, so both must have one bucket. */
function assertInBucket(
  { name, shardBy }: Saga,
  state: unknown,
  { shards, bucket }: ServiceContext,
): void {
  if (shardBy === undefined || bucket === undefined) return
  const context = { state, principal: currentPrincipal() }
  if (shards?.place(shardBy, context, `saga '${name}'`).bucket === bucket) return
  throw invalidValue(`'${name}' must have the same shard key as the handler that starts it`)
}

const UNMATCHED: Readonly<Partial<Record<SagaStatus | 'unmatched', string>>> = {
  unmatched: 'has not started',
  compensating: 'is being compensated',
  completed: 'has completed',
  compensated: 'has been compensated',
  abandoned: 'has been abandoned',
}

function describeSignal(
  { event, eventId }: { readonly event: string; readonly eventId: string },
  { status, isKept }: SignalResult,
): [SagaChange, string] {
  if (!isKept)
    return ['signal-dropped', `${event} ${eventId} is not kept, because no step can consume it`]
  const problem = UNMATCHED[status]
  if (problem === undefined) return ['signaled', event]
  return ['signal-unmatched', `${event} arrived, but the saga ${problem}. The event is kept`]
}

function toStoredId(id: string): string {
  return qualifyId(currentPrincipal()?.tenant, id)
}

/** Returns the stored ID of the saga that an event is for. Its payload cannot override its tenant. */
function findAddressee(
  signal: ReturnType<typeof sagaSignals>[number],
  payload: unknown,
  ownTenant: string | undefined,
): string | undefined {
  const event = `${signal.event.contract}.${signal.event.name}`
  // Both functions were declared for this event's payload.
  const id = signal.id(payload as never)
  if (id === undefined) return undefined
  const tenant = ownTenant ?? signal.tenant?.(payload as never)
  return qualifyId(
    tenant === undefined ? undefined : checkIdentifier(tenant, `the tenant for ${event}`),
    checkIdentifier(id, `the saga ID for ${event}`),
  )
}

function isFinished(status: SagaStatus): boolean {
  return status !== 'running' && status !== 'compensating'
}
