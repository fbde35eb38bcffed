/**
 * Application dependencies: objects that a service creates at startup and that its handlers obtain
 * with `use` (docs/services/dependencies.md, ADR 0045).
 *
 * A declaration only describes how to create the object. Each running service creates its own, so
 * tests and the simulator can replace it, and it does not survive a simulated crash.
 */
import { HoldfastError } from '../base/errors/error.ts'
import { assertKnownOptions, invalidDeclaration } from './options.ts'

/** Environment variables by name. */
export type Environment = Readonly<Record<string, string | undefined>>

/**
 * Returns the running service's instance of a dependency or configuration.
 *
 * @throws HF_DECLARATION_INVALID if it is not listed in the service's `dependencies`.
 */
export type Use = <T>(dependency: Dependency<T>) => T

/** The result of a statement, as node-postgres returns it. */
export interface PgResult<Row> {
  readonly rows: Row[]
  readonly rowCount: number
  readonly command: 'SELECT' | 'INSERT' | 'UPDATE' | 'DELETE' | 'MERGE'
}

/** The `query` method of node-postgres, without callbacks. */
export interface PgQuery {
  <Row = Record<string, unknown>>(
    query:
      | string
      | {
          readonly text: string
          readonly values?: readonly unknown[]
          readonly rowMode?: 'array'
          readonly types?: unknown
        },
    params?: readonly unknown[],
  ): Promise<PgResult<Row>>
  /** Kysely's type of a pool requires this form. It rejects. */
  (cursor: { close(): unknown }): never
}

/** The part of a pool of node-postgres that libraries use. `end` does nothing. */
export interface PgPool {
  readonly query: PgQuery
  readonly options: object
  connect(): Promise<{ readonly query: PgQuery; release(): void }>
  end(): Promise<void>
}

/** The limits of a dependency that calls the URLs of users. */
export interface PublicCalls {
  readonly timeoutMs: number
  readonly maxResponseBytes: number
}

/** The context in which a dependency is created. */
export interface DependencyContext {
  /** The environment that the service was started with. In a simulation, that of the scenario. */
  readonly env: Environment
  /** Returns a dependency that comes earlier in the service's `dependencies`. */
  readonly use: Use
  /** The name of the service that is starting. */
  readonly service: string
  /**
   * The service's database, for a library that takes a pool of node-postgres. The first statement waits for the
   * migrations. A transaction can last 30 seconds, is not confined to a tenant, and is separate from a handler's.
   * A statement that changes the session fails with HF_DB_OUTSIDE_TRANSACTION. A sharded service has no pool.
   */
  readonly pool: PgPool
  /** For Holdfast's own use: the running worker, to which `wrap` attributes its calls. */
  readonly '~runtime'?: object | undefined
}

/** A declared dependency whose instances have the type `T`. */
export interface Dependency<T = unknown> {
  readonly name: string
  readonly create: (context: DependencyContext) => T | Promise<T>
  readonly close: ((instance: never) => unknown) | undefined
  /** Only the result of `safeFetch` has it. */
  readonly '~publicCalls'?: PublicCalls
  /** Only a configuration has it. Describes what is wrong with the environment, if anything. */
  readonly '~check'?: (env: Environment) => Promise<string | undefined>
}

/** The options of `dependency` and `replace`. */
export interface DependencyOptions<T> {
  /**
   * Releases the instance when the service drains, after its last handler has ended. The service
   * waits up to 10 seconds for it.
   *
   * @defaultValue none
   */
  readonly close?: (instance: T) => unknown
}

/** A replacement for a dependency, created by `replace`. */
export interface Replacement {
  readonly '~replacement': Dependency
}

const NAME_PATTERN = /^[A-Za-z][\w.-]{0,62}$/

/**
 * Declares a dependency, such as an SDK client. List it in a service's `dependencies`. Each running
 * instance of that service calls `create` once, and does not start if `create` throws or takes more
 * than 30 seconds (HF_DEPENDENCY_FAILED).
 *
 * Without `create`, as in `dependency<Mailer>('mailer')`, the application supplies the instance with `replace`, or with
 * `provideWork` in NestJS. If it does not, the service does not start (HF_CONFIG_INVALID).
 *
 * @throws HF_DECLARATION_INVALID if the name or an option is invalid.
 * @example
 * const mailer = dependency('mailer', ({ env }) => new Mailer(env['SMTP_URL']), {
 *   close: (instance) => instance.close(),
 * })
 */
export function dependency<T>(
  name: string,
  create: (context: DependencyContext) => T | Promise<T> = () => throwNotSupplied(name),
  options: DependencyOptions<NoInfer<T>> = {},
): Dependency<T> {
  const where = `dependency '${name}'`
  assertKnownOptions(where, options, ['close'])
  if (!NAME_PATTERN.test(name))
    throw invalidDeclaration(where, `the name must match ${NAME_PATTERN.source}`)
  if (typeof create !== 'function')
    throw invalidDeclaration(where, 'pass a function that creates the instance, not the instance')
  return Object.freeze({ name, create, close: options.close })
}

function throwNotSupplied(name: string): never {
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the dependency '${name}' has no function that creates it, and nothing supplies it`,
    fix: 'Pass `replace(dependency, create)` in `replacements`. In NestJS, list it as `{ provide: dependency, useExisting: Provider }`.',
  })
}

/**
 * Replaces a dependency or configuration in a test or simulation. Pass the result in the
 * `replacements` of `startTestSystem`, `serve`, `startWorker` or a scenario. Neither `create` nor `close` of the
 * original is called.
 *
 * @throws HF_DECLARATION_INVALID if an option is invalid.
 * @example
 * const replacements = [replace(mailer, () => new FakeMailer())]
 */
export function replace<T>(
  original: Dependency<T>,
  create: (context: DependencyContext) => NoInfer<T> | Promise<NoInfer<T>>,
  options: DependencyOptions<NoInfer<T>> = {},
): Replacement {
  return { '~replacement': dependency(original.name, create, options) }
}

/**
 * Checks the `dependencies` of a service and returns them.
 *
 * @throws HF_DECLARATION_INVALID if an entry is not a dependency, or a name occurs twice.
 */
export function checkDependencies(
  where: string,
  dependencies: readonly Dependency[] = [],
): readonly Dependency[] {
  if (
    !Array.isArray(dependencies) ||
    dependencies.some((each) => typeof each?.create !== 'function')
  )
    throw invalidDeclaration(
      where,
      'dependencies must be a list of `dependency` and `configuration` values',
    )
  const names = dependencies.map(({ name }: Dependency) => name)
  const duplicate = names.find((name, index) => names.indexOf(name) !== index)
  if (duplicate !== undefined)
    throw invalidDeclaration(where, `two dependencies have the name '${duplicate}'`)
  return dependencies
}
