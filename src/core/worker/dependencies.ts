/**
 * Creates and closes the application dependencies of one worker.
 *
 * Invariants:
 *   dependencies-close-in-reverse: Dependencies are created once, in the order of their declaration, and closed in
 *     reverse.
 *   created-dependencies-close-once: Every instance that was created is closed once, even if startup fails, if the
 *     worker drains while it starts, or if another `close` fails.
 *   dependency-hooks-time-out: Each `create` and `close` has a timeout.
 *   invalid-configurations-are-listed-together: The error for an invalid configuration also lists all other invalid
 *     configurations.
 */
import type { Runtime } from '../runtime/runtime.ts'
import { throwUnlisted } from '../runtime/use.ts'
import { withTimeout } from '../base/async/with-timeout.ts'
import { HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import type { Dependency, Environment, PgPool, Replacement, Use } from '../model/dependency.ts'
import { invalidConfiguration } from '../model/configuration.ts'
import type { Work } from '../runtime/work.ts'
import type { Timers } from '../base/world/world.ts'
import { quoteOwner } from '../model/worker-name.ts'

const CREATE_MS_MAX = 30_000
const CLOSE_MS_MAX = 10_000

/** Supplies the application's configuration and replaces its dependencies. */
export interface DependencySources {
  /** The variables that `configuration`, `dependency` and authenticators read. @defaultValue none */
  readonly environment?: Environment | undefined
  /** Replacements for dependencies, created by `replace`. @defaultValue none */
  readonly replacements?: readonly Replacement[] | undefined
}

interface Instance {
  readonly value: unknown
  /** The declaration or override that created the value. */
  readonly source: Dependency
}

/** The instances of one worker's dependencies. */
export class Dependencies {
  readonly #work: Pick<Work, 'name' | 'dependencies'>
  readonly #timers: Timers
  readonly #sources: DependencySources
  readonly #pool: PgPool
  readonly #instances = new Map<Dependency, Instance>()
  #opening: Promise<void> | undefined

  constructor(
    work: Pick<Work, 'name' | 'dependencies'>,
    timers: Timers,
    sources: DependencySources,
    pool: PgPool,
  ) {
    this.#pool = pool
    this.#work = work
    this.#timers = timers
    this.#sources = sources
  }

  /** Returns the instance of a dependency. */
  readonly use: Use = <T>(dependency: Dependency<T>): T => {
    const instance = this.#instances.get(dependency)
    // The value comes from this declaration, or from an override of the same type.
    if (instance !== undefined) return instance.value as T
    if (!this.#work.dependencies.includes(dependency)) throwUnlisted(dependency)
    throw new HoldfastError('HF_DECLARATION_INVALID', {
      detail: `the dependency '${dependency.name}' is used before it is created or after it is closed`,
      fix: 'In `dependencies`, list it before the dependencies that use it.',
    })
  }

  /** Creates the instances. @throws HF_CONFIG_INVALID, HF_DEPENDENCY_FAILED (effect none) */
  open(runtime?: Runtime): Promise<void> {
    return (this.#opening ??= this.#createAll(runtime))
  }

  /** Closes the instances, and returns the names of those that failed to close. Never rejects. */
  async close(): Promise<readonly string[]> {
    await this.#opening?.catch(() => {})
    const failed: string[] = []
    for (const [dependency, instance] of [...this.#instances].toReversed()) {
      await this.#closeInstance(instance).catch(() => failed.push(dependency.name))
      this.#instances.delete(dependency)
    }
    return failed
  }

  async #createAll(runtime: Runtime | undefined): Promise<void> {
    for (const dependency of this.#work.dependencies) {
      const source = sourceOf(dependency, this.#sources)
      this.#instances.set(dependency, await this.#createInstance(source, runtime))
    }
  }

  async #createInstance(source: Dependency, runtime: Runtime | undefined): Promise<Instance> {
    const service = this.#work.name
    const context = {
      env: this.#sources.environment ?? {},
      use: this.use,
      service,
      pool: this.#pool,
      '~runtime': runtime,
    }
    const creating = (async () => ({ value: await source.create(context), source }))()
    try {
      return await withTimeout(this.#timers, CREATE_MS_MAX, creating)
    } catch (cause) {
      // An instance that arrives after the timeout is not used, but may hold resources
      // (created-dependencies-close-once).
      creating.then(async (late) => this.#closeInstance(late)).catch(() => {})
      // The configurations that come later may be invalid too (invalid-configurations-are-listed-together).
      if (source['~check'] !== undefined && isHoldfastError(cause, 'HF_CONFIG_INVALID'))
        await checkConfigurations([this.#work], this.#timers, this.#sources)
      if (
        isHoldfastError(cause, 'HF_CONFIG_INVALID') ||
        isHoldfastError(cause, 'HF_DECLARATION_INVALID')
      )
        throw cause
      throw new HoldfastError('HF_DEPENDENCY_FAILED', {
        detail: `${quoteOwner(service)} could not create '${source.name}'`,
        cause,
      })
    }
  }

  async #closeInstance({ value, source: { close } }: Instance): Promise<void> {
    // The same declaration created the value.
    if (close !== undefined) await withTimeout(this.#timers, CLOSE_MS_MAX, close(value as never))
  }
}

/** Returns the override of a dependency, or else the dependency itself. */
function sourceOf(dependency: Dependency, { replacements = [] }: DependencySources): Dependency {
  // Overrides match by name, because each simulated process evaluates the declarations again.
  const sources = replacements.map((each) => each['~replacement'])
  return sources.find(({ name }) => name === dependency.name) ?? dependency
}

/**
 * Checks all configurations of the workers, except replaced ones, without creating a dependency.
 *
 * @throws HF_CONFIG_INVALID (effect none) with the problems of all of them
 * (invalid-configurations-are-listed-together).
 */
export async function checkConfigurations(
  works: readonly Pick<Work, 'dependencies'>[],
  timers: Timers,
  sources: DependencySources,
): Promise<void> {
  const declared = new Set(works.flatMap(({ dependencies }) => dependencies))
  const checks = [...declared].map(async (dependency) => {
    const { name, '~check': check } = sourceOf(dependency, sources)
    if (check === undefined) return undefined
    return withTimeout(timers, CREATE_MS_MAX, check(sources.environment ?? {})).catch(
      () => `configuration '${name}': its schema did not finish in ${CREATE_MS_MAX} ms`,
    )
  })
  const problems = (await Promise.all(checks)).filter((each) => each !== undefined)
  if (problems.length > 0) throw invalidConfiguration(problems)
}

/**
 * Checks that each override replaces exactly one declaration. Otherwise a test could use the real
 * dependency without noticing.
 *
 * @throws HF_CONFIG_INVALID (effect none)
 */
export function checkReplacements(
  works: readonly Pick<Work, 'dependencies'>[],
  replacements: readonly Replacement[] = [],
): void {
  const declared = [...new Set(works.flatMap(({ dependencies }) => dependencies))]
  const seen = new Set<string>()
  for (const each of replacements) {
    if (!('~replacement' in each))
      throw invalidReplacement('each entry must be created by `replace`')
    const { name } = each['~replacement']
    const { length } = declared.filter((dependency) => dependency.name === name)
    if (length === 0) throw invalidReplacement(`no listed dependency is named '${name}'`)
    if (length > 1) throw invalidReplacement(`${length} different dependencies are named '${name}'`)
    if (seen.has(name)) throw invalidReplacement(`'${name}' is replaced twice`)
    seen.add(name)
  }
}

function invalidReplacement(problem: string): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: `replacements: ${problem}`,
    fix: 'Pass one `replace` for each dependency to replace, and give that dependency a name of its own.',
  })
}
