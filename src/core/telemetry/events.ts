/**
 * The telemetry events that a running system reports. They form one union, so that the compiler can
 * check that a listener handles all of them.
 *
 * A telemetry event contains names, numbers and IDs, but never an input, a response or a secret.
 */
import type { Code } from '../base/errors/code.ts'

/** Lists the four possible outcomes of a call or a delivery. */
export type TelemetryOutcome = 'ok' | 'refused' | 'failed' | 'unknown'

/**
 * Why a query was served where it was. `declared` means that the level's first choice served it.
 * The others say why the primary served it instead of a replica.
 */
export type ReadReason = 'declared' | 'behind' | 'unavailable' | 'conflict' | 'no-position'

/** The method with which a workflow's function has asked for a step. */
export type StepKind = 'step' | 'transaction' | 'call' | 'sleep' | 'wait' | 'child' | 'fanOut'

/** What happened to a run of a workflow. */
export type WorkflowChange =
  | 'started'
  | 'step-started'
  | 'step-completed'
  | 'step-failed'
  | 'step-delayed'
  | 'event-received'
  | 'event-unmatched'
  | 'event-dropped'
  | 'event-left-over'
  | 'compensating'
  | 'compensation-started'
  | 'step-compensated'
  | 'parked'
  | 'lease-lost'
  | 'repeated'
  | 'completed'
  | 'failed'
  | 'compensated'

/**
 * What has happened to a job. `committed` and `checkpointed` follow a transaction of an attempt.
 * `retrying` follows a failed attempt, and `postponed` one that does not count, such as at a shutdown.
 * `crashed` means that a lease has expired, and `lease-lost` that its holder has noticed.
 */
export type JobChange =
  | 'enqueued'
  | 'started'
  | 'committed'
  | 'checkpointed'
  | 'retrying'
  | 'postponed'
  | 'crashed'
  | 'lease-lost'
  | 'parked'
  | 'completed'
  | 'failed'
  | 'canceled'

/** The job, schedule, run or event whose attempt has ended with an error. */
export interface FailedWork {
  readonly kind: 'job' | 'schedule' | 'workflow' | 'event'
  /** The declared name, such as `send-letter`, or `orders.placed` for an event. */
  readonly name: string
  /** The ID of the job, run or event. For a schedule, it is that of the slot's job. */
  readonly id: string
  readonly tenant?: string | undefined
  /** The step that was running or being compensated. It is unset for an error outside the steps of a run. */
  readonly step?: string | undefined
  /** It starts at 1. It is unset for a run's own function, after crashes, and if an event's sender names none. */
  readonly attempt?: number | undefined
}

/** The event that has a thrown error. */
export type ErrorEvent = Extract<TelemetryEvent, { readonly type: 'error' }>

/** Describes something that happened in `service`. Durations are in ms. */
export type TelemetryEvent =
  | {
      readonly type: 'lifecycle'
      readonly service: string
      readonly phase: 'starting' | 'ready' | 'draining' | 'stopped'
      readonly detail: string
    }
  | {
      /** An outgoing call completed. */
      readonly type: 'call.completed'
      readonly service: string
      readonly edge: string
      readonly outcome: TelemetryOutcome
      /**
       * The error code of a failed call. It is also set if a fallback or a stale response was
       * returned instead.
       */
      readonly code: Code | undefined
      /** Why the call failed. */
      readonly detail?: string
      /** The name of the business error, if the outcome is `refused`. */
      readonly refusal?: string
      /** Set if the response is degraded: `fallback`, or `stale;age=12` with the age in seconds. */
      readonly degraded: string | undefined
      readonly attempts: number
      readonly durationMs: number
      readonly traceId: string
    }
  | {
      /**
       * A circuit breaker changed its state. A breaker covers all endpoints of one operation, or of
       * one key if the edge declares `breaker.keyBy`. The key is not reported, because it is input.
       */
      readonly type: 'breaker'
      readonly service: string
      /** As in `call.completed`, such as `orders>payments.charge`. */
      readonly edge: string
      readonly from: 'closed' | 'open' | 'half-open'
      readonly to: 'closed' | 'open' | 'half-open'
    }
  | {
      /** The service responded to an incoming request. */
      readonly type: 'request.completed'
      readonly service: string
      readonly operation: string
      readonly caller: string
      readonly status: number
      readonly code: string | undefined
      /** The name of the business error, if the response is one. */
      readonly refusal?: string
      readonly replayed: boolean
      /** Set if the request failed and a public client had asked for a short deadline. */
      readonly hasShortDeadline?: true
      /** The part of `durationMs` in which the service waited for a public client's body. */
      readonly uploadMs?: number
      readonly durationMs: number
      readonly traceId: string
    }
  | {
      /**
       * No declared edge allows a request. Each pair of caller and operation is reported at most
       * once per minute.
       */
      readonly type: 'access.denied'
      readonly service: string
      /** The caller's name, or `(other)` after 32 names that the system does not declare. */
      readonly caller: string
      /** False if the name is only what the caller claimed in a header. */
      readonly verified: boolean
      readonly kind: 'call' | 'event'
      /** An operation such as `payments.refund`, or `events`, or `unknown` for any other path. */
      readonly operation: string
      /** False in audit mode, where the request proceeds. */
      readonly enforced: boolean
      /** Names both sides and the missing declaration. */
      readonly detail: string
    }
  | {
      /** An event was committed to the outbox, with one row per edge. */
      readonly type: 'event.emitted'
      readonly service: string
      readonly event: string
      readonly id: string
      readonly key: string
      readonly edges: readonly string[]
      /** Present if the event was emitted with a `delay`. */
      readonly isDelayed?: true
      readonly traceId: string
    }
  | {
      /** The consumer, or the topic of other programs, has acknowledged an event. Behind a broker, the consumer reports this. */
      readonly type: 'event.delivered'
      readonly service: string
      readonly edge: string
      readonly event: string
      readonly id: string
      readonly key: string
      readonly attempts: number
      readonly lagMs: number
    }
  | {
      /** A consumer committed its handling of an event, or detected a duplicate. */
      readonly type: 'event.consumed'
      readonly service: string
      readonly edge: string
      readonly event: string
      readonly id: string
      readonly duplicate: boolean
      readonly durationMs: number
      readonly traceId: string
    }
  | {
      /**
       * A delivery failed. It is retried in `retryInMs`, or was dead-lettered if that is
       * `undefined`.
       */
      readonly type: 'event.delivery_failed'
      readonly service: string
      readonly edge: string
      readonly event: string
      readonly id: string
      readonly key: string
      readonly attempts: number
      readonly retryInMs: number | undefined
      readonly error: string
      readonly code?: Code | undefined
    }
  | {
      /** A run of a workflow changed. The change has been committed. */
      readonly type: 'workflow'
      readonly service: string
      readonly workflow: string
      readonly id: string
      readonly change: WorkflowChange
      readonly step: string | undefined
      readonly kind?: StepKind | undefined
      /** The operation or the child that the step uses. */
      readonly target?: string | undefined
      /** Set if the step can be undone: the operation, or else `'function'`. */
      readonly compensation?: string | undefined
      readonly isPivot?: boolean | undefined
      /** How often the run has called `again`, if it has. */
      readonly cycle?: number | undefined
      /** The error or reason. It can include the message of an error that a step threw. */
      readonly detail: string | undefined
      /** True if the run has only recently been parked, and the other release of a deploy may continue it. */
      readonly mayBeDeploying?: boolean | undefined
      /** The code with which an attempt of a step has ended, unless it has succeeded. */
      readonly code?: Code | undefined
      readonly traceId: string | undefined
    }
  | {
      /** A job changed. The change has been committed. */
      readonly type: 'job'
      readonly service: string
      readonly job: string
      readonly id: string
      readonly change: JobChange
      /** The error or reason. It can include the message of an error that the job threw. */
      readonly detail?: string | undefined
      /** The code with which an attempt has ended, unless it has succeeded. */
      readonly code?: Code | undefined
      /** For `started`, the time for which the job was ready. At the end of an attempt, its duration. */
      readonly durationMs?: number | undefined
      readonly traceId: string | undefined
    }
  | {
      /** The slots from `from` until before `resumesAt` were missed, and do not run by themselves. */
      readonly type: 'schedule.skipped'
      readonly service: string
      readonly schedule: string
      readonly from: string
      readonly resumesAt: string
      /** True if they remain as failed work, and false if the option `missed` has dropped them. */
      readonly isKept: boolean
    }
  | {
      /**
       * A compensation succeeded, but found no call to undo. That is expected if the original never
       * committed. Otherwise it was sent with another key, input, caller or principal.
       */
      readonly type: 'compensation.unmatched'
      readonly service: string
      readonly operation: string
      readonly reason: 'no-call' | 'other-input'
      readonly traceId: string | undefined
    }
  | {
      /** A service that has replicas has served a query. */
      readonly type: 'query.routed'
      readonly service: string
      readonly operation: string
      readonly level: ConsistencyLevel
      /** The name of the replica, or `undefined` if the primary served the query. */
      readonly replica: string | undefined
      readonly reason: ReadReason
      readonly traceId: string
    }
  | {
      readonly type: 'lease'
      readonly service: string
      readonly name: string
      readonly change: 'acquired' | 'lost' | 'released'
    }
  | {
      /**
       * An error occurred that is not reported to any caller. `error` is intended for the service's
       * own log.
       */
      readonly type: 'error'
      readonly service: string
      readonly operation: string
      readonly code: Code | undefined
      readonly error: unknown
      /** Set if the error stops a job or a workflow, whose own event follows. */
      readonly isFinal?: true
      readonly work?: FailedWork
      readonly traceId: string | undefined
    }

/**
 * Receives each telemetry event synchronously. It must not throw or block. If it does throw, a
 * service continues its work and reports the first such error as an `error` event.
 */
export type TelemetryListener = (event: TelemetryEvent) => void

/** The freshness of a query, without the bound on its staleness. */
export type ConsistencyLevel =
  | 'linearizable'
  | 'primary'
  | 'read-your-writes'
  | 'bounded-staleness'
  | 'eventual'
