/**
 * `Runtime` is what the engines of one worker share: its work, its platform and the hooks of its extensions.
 * `createWorker` builds one for each database, in production and in the simulator.
 */
import type { World } from '../base/world/world.ts'
import type { Database } from '../db/database.ts'
import type { Use } from '../model/dependency.ts'
import { Deadline } from '../base/time/deadline.ts'
import type { ErrorEvent, TelemetryListener } from '../telemetry/events.ts'
import type { AttemptScope } from '../telemetry/around.ts'
import type { Tracer } from '../telemetry/tracer.ts'
import type { LogSink } from '../telemetry/logger.ts'
import type { Work } from './work.ts'
import type { ClientSource } from '../model/own-client.ts'
import { OperatorOverrides } from './active-overrides.ts'
import type { Hooks } from './handler-hooks.ts'
import type { OutboxOf } from './outbox.ts'
import type { PlacementOf } from './placement.ts'
import type { Keyring } from '../encryption/keyring.ts'

/** What a worker gets from the process that it runs in. */
export interface Platform {
  readonly world: Pick<World, 'clock' | 'timers' | 'random'>
  /** A quorum and Citus wrap it. */
  readonly database: Database
  /** @defaultValue no name, and the default lease */
  readonly settings?: WorkerSettings | undefined
  /** Returns an application dependency. Read it with `useOf`. @defaultValue no dependencies */
  readonly use?: Use
  /** `deadline` is set when the process begins to drain. Running work should end by then. */
  readonly shutdown?: { deadline?: Deadline }
  /** Read it with `placementOf`. @defaultValue everything is in `database` */
  readonly placement?: Placement | undefined
  /** Encrypts and decrypts the stored values. @defaultValue none */
  readonly keyring?: Keyring | undefined
  readonly onTelemetry: TelemetryListener
  /** Receives each committed event with its JSON payload, for tests. It must not throw. */
  readonly onEmitted?:
    | ((emitted: { readonly event: string; readonly payload: unknown }) => void)
    | undefined
  /** @defaultValue none, so that trace context is only propagated */
  readonly tracer?: Tracer | undefined
  /** Receives the lines of handlers. @defaultValue they are discarded */
  readonly logs?: LogSink | undefined
  /** Calls the application's `onError`. Use it through `reportError`. */
  readonly errorHook?: ((event: ErrorEvent) => void) | undefined
  /** Use it through `attempt-scope.ts`. @defaultValue attempts run in the async context of the worker */
  readonly attemptScope?: AttemptScope | undefined
}

/** One running worker, as its engines see it. An attempt can have a copy with its own `sqlClient` or `database`. */
export interface Runtime extends Platform {
  readonly work: Work
  /** The `db` of the work that is running, which then opens its transactions (`transact`). @defaultValue none */
  readonly sqlClient?: ClientSource | undefined
  /** What operators have paused or limited. @defaultValue none */
  readonly operatorOverrides?: OperatorOverrides
  /** What the engines and the extensions add to handlers. @defaultValue none */
  readonly hooks?: readonly HandlerHooks[]
  readonly outbox: OutboxOf<Runtime>
  /**
   * Notifies this process's relay that the outbox has new rows, optionally on specific edges. The
   * call is cheap. A lost notification delays delivery by at most one poll interval.
   */
  readonly wake: (edges?: readonly string[]) => void
}

/** Describes the process as a worker of the work queue. */
export interface WorkerSettings {
  /** Identifies the process in the history of attempts. It contains no space. */
  readonly name?: string | undefined
  /** Identifies the deployed code there. */
  readonly release?: string | undefined
  /** How long a lease lasts after its last renewal. Read it with `leaseMsOf`. @defaultValue 15,000 */
  readonly leaseMs?: number | undefined
  /** The most jobs and runs that it works on at once. @defaultValue see `defaultSlots` */
  readonly jobConcurrency?: number | undefined
}

/** The hooks of one engine or extension. */
export type HandlerHooks = Hooks<Runtime>

/** Decides in which database each piece of work runs. */
export type Placement = PlacementOf<Runtime>

/** Returns the placement of a worker. */
export function placementOf({ placement }: Pick<Platform, 'placement'>): Placement {
  return placement ?? ONE_DATABASE
}

const ONE_DATABASE: Placement = {
  name: '',
  databases: 1,
  isSharded: false,
  isFirst: true,
  runtimeFor: (own) => own,
  keylessRuntime: (own) => own,
  placeEvent: () => undefined,
  assertHasKey() {},
  checkNewJob: () => undefined,
  assertRateKeyIsHere() {},
}
