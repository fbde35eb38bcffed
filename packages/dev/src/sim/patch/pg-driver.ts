/**
 * Loads the real `pg` package, in which the simulator replaces only the connection
 * (`../programs/pg.ts`).
 *
 * It is loaded outside any simulated process, because inside a program `pg` resolves to the
 * simulated module.
 */
import type { EventEmitter } from 'node:events'
import { createRequire } from 'node:module'
import { runOutsideSimulation } from '../current-process.ts'
import type { TypeParser } from '../programs/process-environment.ts'

/** The type parser registry of `pg`. */
export interface TypeRegistry {
  readonly builtins: Readonly<Record<string, number>>
  getTypeParser(type: number, format?: string): TypeParser
  /** Accepts `(type, parser)` or `(type, format, parser)`. */
  setTypeParser(type: number, ...formatAndParser: readonly unknown[]): void
}

type Queryable = EventEmitter & { query(...args: readonly unknown[]): unknown }

/** The parts of `pg` that the simulator extends or re-exports. */
export interface Driver {
  readonly Client: new (options: object) => Queryable & { readonly connection: unknown }
  readonly Pool: new (options: object) => Queryable & {
    /** Disconnects the client and removes it from the pool. */
    _remove(client: object, callback?: () => void): void
    /** Gives a client to the next waiting caller, if the pool has capacity. */
    _pulseQueue(): void
  }
  readonly DatabaseError: ErrorConstructor
  readonly types: TypeRegistry
  readonly defaults: object
  readonly Query: new (...args: readonly unknown[]) => object
  readonly Result: unknown
  readonly TypeOverrides: unknown
  readonly escapeIdentifier: (name: string) => string
  readonly escapeLiteral: (text: string) => string
}

/**
 * Holdfast's own copy of `pg`, whose error classes are the ones that the simulated database throws.
 */
export const driver: Driver = runOutsideSimulation(
  () => createRequire(import.meta.url)('pg') as Driver,
)
