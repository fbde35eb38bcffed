/**
 * The points at which `holdfast dev` observes the runtime (ADR 0093).
 *
 * Invariant: nothing in this package sets a hook, so no option or variable can turn one on.
 */
import type { WireResponse } from './network.ts'
import type { Random, Timers } from './world.ts'

/** Identifies a span. */
export interface SpanIds {
  readonly traceId: string
  readonly spanId: string
}

/** What the work in a span has received or produced. It is not redacted, and can hold streams. */
export interface ObservedValues {
  readonly input?: unknown
  readonly output?: unknown
  readonly response?: WireResponse | undefined
  /** Reported before the authenticators run. */
  readonly credentials?: readonly string[]
  /** Reported when the authenticators have let the request pass. */
  readonly user?: object | null
}

/** The only session of an embedded database. The service waits until it is released. */
export interface BorrowedSession {
  /** Sends messages of the wire protocol, and returns the responses. */
  exchange(bytes: Uint8Array): Promise<Uint8Array>
  /** With `broken`, the database is reopened, which ends a running statement. */
  release(options: { readonly broken: boolean }): void
}

/** A hook must not throw or change what it receives. */
interface RuntimeHooks {
  /** True while a debugger can pause the process. */
  isDebugging?: () => boolean
  /** True if a workflow's function is discarded after each step, and continues from a replay. */
  replaysEachStep?: () => boolean
  /** Names a variable that holds different data in the scopes around two closures of one function. */
  findChangedVariable?: (live: object, replayed: object) => string | undefined
  /** Lets the simulator fail an attempt of a step before its function runs, by throwing. */
  beforeStep?: () => void
  /** Lets the simulator delay or fail an attempt whose function has returned. It may reject. */
  afterStep?: () => Promise<void> | undefined
  /** True if a release that does not fit the stored runs parks them, instead of refusing to start. */
  acceptsAnyRelease?: () => boolean
  /** The time of the test kit while it is open, in milliseconds since the Unix epoch. */
  testWallMs?: () => number | undefined
  /** The seeded random values of the simulated process that is running, if there is one. */
  simulatedRandom?: () => Random | undefined
  /** The timers of the simulated program that is running. */
  simulatedTimers?: () => Timers | undefined
  /** Lets the simulator delay a transaction that Holdfast is about to open through the application's client. */
  beforeClientTransaction?: () => Promise<unknown> | undefined
  /** Receives each of Holdfast's own statements before it goes to the application's client. */
  onClientStatement?: (text: string) => void
  onValues?: (span: SpanIds | undefined, values: ObservedValues) => void
  /** Runs while the code that issues a statement is still on the stack. */
  onQuery?: (statement: { readonly isApplication?: boolean | undefined }) => void
  /** Receives the application's statements in one round trip. */
  onStatements?: (
    span: SpanIds | undefined,
    statements: readonly { readonly text: string; readonly params?: readonly unknown[] }[],
    result: Promise<unknown>,
  ) => void
  onEmbeddedDatabase?: (
    directory: string | undefined,
    borrow: (waitMsMax: number) => Promise<BorrowedSession>,
  ) => void
}

/** The hooks of this process. */
export const devHooks: RuntimeHooks = {}
