/**
 * The real `pg`, of which the simulation replaces the connection and nothing else (`../plain/pg.ts`).
 *
 * It is loaded as nobody: for a plain service `pg` is already the replaced one.
 */
import type { EventEmitter } from 'node:events'
import { createRequire } from 'node:module'
import { runAsNobody } from '../current-process.ts'
import type { Parser } from '../programs/process-environment.ts'

/** What `pg` makes of the types of a database. */
export interface Types {
  readonly builtins: Readonly<Record<string, number>>
  getTypeParser(type: number, format?: string): Parser
  /** `setTypeParser(type, parser)`, or with a format between them. */
  setTypeParser(type: number, ...formatAndParser: readonly unknown[]): void
}

type Querying = EventEmitter & { query(...given: readonly unknown[]): unknown }

/** The parts of `pg` that are replaced, or handed on. */
export interface Driver {
  readonly Client: new (options: object) => Querying & { readonly connection: unknown }
  readonly Pool: new (options: object) => Querying & {
    /** Hangs up and forgets the client. */
    _remove(client: object, told?: () => void): void
    /** Lends to whoever waits, if there is room. */
    _pulseQueue(): void
  }
  readonly DatabaseError: ErrorConstructor
  readonly types: Types
  readonly defaults: object
  readonly Query: new (...given: readonly unknown[]) => object
  readonly Result: unknown
  readonly TypeOverrides: unknown
  readonly escapeIdentifier: (name: string) => string
  readonly escapeLiteral: (text: string) => string
}

/** Holdfast's own copy: its errors are those that the engine of the simulation throws. */
export const driver: Driver = runAsNobody(() => createRequire(import.meta.url)('pg') as Driver)
