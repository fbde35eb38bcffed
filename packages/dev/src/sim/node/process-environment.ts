/**
 * The environment of a simulated program: its environment variables and ports.
 *
 * An unmodified program uses `process.env` and `server.listen()` directly. The
 * result must depend on the calling process, so each incarnation has its own environment.
 */
import type { Runtime } from './loader/runtime.ts'
import { type ExecutionContext, currentExecutionContext } from '../kernel/current-process.ts'

/** The environment of one incarnation of a program. */
export interface ProcessEnvironment {
  readonly actor: ExecutionContext
  /** The host name of the process. */
  readonly host: string
  /** The complete, writable contents of `process.env`. */
  readonly env: NodeJS.ProcessEnv
  /** The program's own `process`, once its code has started. */
  runtime?: Runtime
  /** Called when an HTTP server of the program starts to listen. */
  onListen(): void
}

const environments = new WeakMap<ExecutionContext, ProcessEnvironment>()

/** Registers the environment of an incarnation. */
export function registerEnvironment(environment: ProcessEnvironment): void {
  environments.set(environment.actor, environment)
}

/** Returns the environment of the current program, or `undefined` outside a program. */
export function currentEnvironment(): ProcessEnvironment | undefined {
  const actor = currentExecutionContext()
  return actor && environments.get(actor)
}
