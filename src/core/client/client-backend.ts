/**
 * How the client of an application reaches its databases (ADR 0121).
 */
import { devHooks } from '../base/world/dev-hooks.ts'
import { nodeClock, nodeRandom } from '../base/world/node.ts'
import type { World } from '../base/world/world.ts'
import type { Executor } from '../db/connection.ts'
import type { WaitContext } from '../operate/search/waits.ts'
import type { ChangeFeed } from '../jobs/change-feed.ts'
import type { Job } from '../model/jobs/job.ts'
import type { Application, WorkerDeclarations } from '../runtime/work.ts'
import type { TelemetryEvent } from '../telemetry/events.ts'
import type { WithDatabase } from '../routes/respond-once.ts'
import type { Keyring } from '../encryption/keyring.ts'

/** The source of a client's timestamps and IDs. A test's own code runs in real time, but its work needs the kit's. */
export const CLIENT_WORLD: Pick<World, 'clock' | 'random'> = {
  clock: { ...nodeClock, wallMs: () => devHooks.testWallMs?.() ?? nodeClock.wallMs() },
  random: nodeRandom,
}

/** What a call is about. Without a `service`, it is for whichever worker shares the tables. */
export interface Subject {
  readonly service: string | undefined
  /** Its name is empty if the call is about all jobs or all workflows. */
  readonly job?: Pick<Job, 'name' | 'workflow'>
}

/** Runs a function on the database of a subject. It may be repeated after a conflict. */
export type Transact = <T>(subject: Subject, work: (executor: Executor) => Promise<T>) => Promise<T>

/** How a client reaches its databases. */
export interface Backend {
  /** Absent if the client knows only the declarations that it is given. */
  readonly application: Application | undefined
  /** Encrypts and decrypts the stored values. @defaultValue none */
  readonly keyring?: Keyring | undefined
  /** The subscriptions of workers in other processes. */
  readonly subscriptions?: WorkerDeclarations['subscriptions']
  /** Directs the statements in the application's transaction to the client's tables. @defaultValue its search path */
  readonly place?: (executor: Executor) => Executor
  /** Runs the function in a transaction, and commits. */
  readonly transact: Transact
  /** For functions that write with one statement. @defaultValue `transact` */
  readonly autocommit?: Transact
  /** Gives a function `DatabaseCalls.byIndex`. Returns `undefined` if `transact` must be used instead. */
  readonly readByIndex?: <T>(
    subject: Subject,
    work: (executor: Executor) => Promise<T>,
  ) => Promise<T> | undefined
  /** Unless the tables are known to exist, creates them and returns the executor to use in place of the application's. */
  readonly prepare?: (subject: Subject, executor: Executor) => Promise<Executor> | undefined
  /**
   * Waits until the rows that committed with what was just read are visible too (`whenVisible`). `transaction` is that
   * of the application, if the read was in one. @defaultValue they are
   */
  readonly awaitCommits?: (subject: Subject, transaction?: Executor) => Promise<void> | undefined
  /** For `respondOnce`. @defaultValue no database */
  readonly withDatabase?: WithDatabase
  /** Makes the workers of this process obey an override that has just committed. */
  readonly onOverride?: (subject: Subject) => Promise<void>
  /** True once the worker of a subject has begun to shut down, which ends its watches. @defaultValue never */
  readonly isDraining?: (subject: Subject) => boolean
  /** Tells `wait` and `watch` about changes before their next poll. @defaultValue they only poll */
  readonly feedOf?: (subject: Subject) => ChangeFeed | undefined
  /** How `wait` and `watch` let time pass. @defaultValue in real time, with one poll for all waits */
  readonly waits?: WaitContext
  readonly onTelemetry?: ((subject: Subject, event: TelemetryEvent) => void) | undefined
}

/** What the verbs of a client need besides a database. */
export type ClientContext = Pick<Backend, 'application' | 'keyring'>

/** Like `Transact`, with a function that reports an event if the work commits. */
export type Run = <T>(
  subject: Subject,
  work: (executor: Executor, report: (event: TelemetryEvent) => void) => Promise<T>,
) => Promise<T>
