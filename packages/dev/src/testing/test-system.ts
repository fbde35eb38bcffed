/**
 * The interface of a system under test (docs/services/testing.md).
 */
import type { NamedOperation } from 'holdfast'
import type {
  AnyPrincipal,
  AroundHook,
  Contract,
  Duration,
  PointInTime,
  Environment,
  Event,
  InputOf,
  LogListener,
  OutputOf,
  Replacement,
  PrincipalOf,
  Schema,
  Holdfast,
  SettleOptions,
  SettleResult,
  TelemetryListener,
  EncryptionKeys,
} from 'holdfast/internal'
import type { Allow, Client, PublishedMessage, ReadSql } from '../sim/index.ts'
import type { ReadState, Stub } from '../stubs/index.ts'
import type { TokenClaims } from '../tokens/index.ts'

/** The options of `startTestSystem`. */
export interface TestSystemOptions {
  /**
   * The names of the services to start. Events for the others are discarded, and a call to one of
   * them fails the test unless it has a stub.
   *
   * @defaultValue every service that has no stub
   */
  readonly only?: readonly string[]
  /**
   * Stubs by the name of the service that each replaces, which can be external or one of your own.
   *
   * @defaultValue the stubs that the system's external services declare
   */
  readonly stubs?: Readonly<Record<string, Stub>>
  /**
   * Routes the requests of any HTTP client to a stub by host name, as in `{ 'api.stripe.com': 'stripe' }`.
   *
   * @defaultValue none
   */
  readonly hosts?: Readonly<Record<string, string | null>>
  /** Replacements for dependencies, from `replace`. Each reset creates them again. @defaultValue none */
  readonly replacements?: readonly Replacement[]
  /**
   * The variables that dependencies and authenticators read, in place of the real environment.
   *
   * @defaultValue only those that trust `token`, the webhook secrets and the addresses of stubs
   */
  readonly environment?: Environment
  /** The `encryptionKeys` of `startWorker`. @defaultValue the keys in `environment` */
  readonly encryptionKeys?: EncryptionKeys | undefined
  /** Handler failures that take their production course instead of failing the test. @defaultValue none */
  readonly allow?: Pick<Allow, 'errors'>
  /** The `around` of `startWorker`, for work that depends on what it sets. @defaultValue none */
  readonly around?: AroundHook | undefined
  /** Receives every log line of the services. @defaultValue none */
  readonly onLog?: LogListener
  /** Receives every telemetry event of the services. @defaultValue none */
  readonly onTelemetry?: TelemetryListener
}

/** The options of `TestSystem.fetch`. */
export interface TestRequest extends Pick<RequestInit, 'method' | 'headers' | 'body'> {
  /** A value to send as JSON, in place of `body`. */
  readonly json?: unknown
}

/** The options of `TestSystem.deliver`. */
export interface DeliverOptions {
  /** The event's ID. Repeat one to test a redelivery. @defaultValue a new ID */
  readonly id?: string
  /** The user for whom the event was emitted. @defaultValue none */
  readonly principal?: AnyPrincipal
  /** The name of one subscriber. @defaultValue all that are running */
  readonly to?: string
}

/**
 * A running system. Its time is virtual, and passes only while one of the asynchronous methods is
 * pending. If a handler or a stub throws during that time, the method rejects with that error.
 */
export interface TestSystem extends AsyncDisposable, Holdfast {
  /**
   * Creates a typed client, which stays valid across resets. With a `principal`, it calls as that
   * user and the rules in `authorize` apply. Without one, it calls as another service. Clients
   * with the same `session` name and principal read each other's writes.
   *
   * @defaultValue a deadline of 5 s
   */
  client<C extends Contract>(
    contract: C,
    options?: {
      readonly deadline?: Duration
      readonly principal?: PrincipalOf<C> & AnyPrincipal
      readonly session?: string
    },
  ): Client<C>
  /** Sends a request to the public port. `path` starts with `/`. Redirects are not followed. */
  readonly fetch: (path: string, request?: TestRequest) => Promise<Response>
  /** Returns a token that `jwt()` accepts, for the header `Authorization: Bearer <token>`. */
  token(claims: TokenClaims): string
  /** Runs one statement on a service's database and returns the rows. It sees all tenants. */
  readonly sql: ReadSql
  /**
   * Returns the payloads of the committed events of one type since the last reset, in order. They
   * include delayed events and events without a subscriber.
   */
  events<P extends Schema>(event: NamedOperation<Event<P>>): OutputOf<P>[]
  /**
   * Delivers an event as its producer would, and waits until the subscribers have handled it.
   *
   * @throws if the payload is invalid, no running service subscribes, or a subscriber rejects it.
   */
  deliver<P extends Schema>(
    event: NamedOperation<Event<P>>,
    payload: InputOf<P>,
    options?: DeliverOptions,
  ): Promise<void>
  /**
   * Writes a message to a `topic`, and waits until the subscribers have decoded and handled it.
   *
   * @throws if no running service subscribes, or a subscriber rejects it.
   */
  publish(topic: NamedOperation<Event>, message: PublishedMessage): Promise<void>
  /** Returns the state of a stub, which the test may change. Each reset creates a new one. */
  readonly state: ReadState
  /**
   * Waits until all due events are handled, projections are current, and every workflow has ended or is
   * waiting for a timer or a signal. It waits for retries, and for jobs that are due or running, but
   * not for a job's delay, `retryAfter`, rate limit or pause. The option and the result are those of a worker's
   * `settle`, in virtual time.
   *
   * @throws after 60 seconds, with a list of the unfinished work, unless there is a `timeout`.
   */
  settle(options?: SettleOptions): Promise<SettleResult>
  /**
   * Moves every clock forward by a duration or to a point in time, including `Date` in handlers and `now()` in
   * SQL. Delayed events, jobs, workflow timers and the occurrences of schedules run in order, each at
   * its time. Work that is running at the end gets up to 12 more seconds.
   *
   * @throws if the time is in the past, or if a schedule is due more than 1,500 times on the way. With
   *   `missed: 'latest'` or `'skip'`, such a schedule instead misses the occurrences after its first 100.
   */
  advance(by: Duration | PointInTime): Promise<void>
  /** Returns the virtual time. It starts on Monday, January 5, 2026, at 00:00 UTC. */
  now(): Date
  /** Restores the migrated databases, the clock and the stubs, and restarts the services. */
  reset(): Promise<void>
  /** Stops the system and releases its databases for reuse. It is safe to call more than once. */
  stop(): Promise<void>
}
