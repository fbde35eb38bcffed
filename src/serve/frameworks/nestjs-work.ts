/**
 * Collects the work of a NestJS application's modules into the options of one worker.
 *
 * A module contributes through a provider, and not through an imported `forFeature` module, because an imported
 * module cannot inject the providers of the module that imports it.
 */
/* oxlint-disable no-extraneous-class -- NestJS identifies a provider by its class. */
import { type FactoryProvider, type InjectionToken, Scope, type Type } from '@nestjs/common'
import type { ModuleRef, ModulesContainer } from '@nestjs/core'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { assertKnownOptions, invalidDeclaration } from '../../core/model/options.ts'
import { type Dependency, replace } from '../../core/model/dependency.ts'
import type { Job } from '../../core/model/jobs/job.ts'
import { resolveQueueOptions } from '../../core/model/work-queue.ts'
import type { WorkerDeclarations } from '../../core/runtime/work.ts'
import { WORKER_OPTIONS, type WorkerOptions } from '../../core/worker/start-worker.ts'

/** The options of `HoldfastModule` without a system: those of `startWorker`, and two more. */
export interface HoldfastWorkerOptions extends WorkerOptions {
  readonly system?: undefined
  /** With `false`, this process only starts and manages work, and another one runs it. @defaultValue true */
  readonly worker?: boolean | undefined
  /**
   * The `concurrency.perInstance` of jobs by their names, from 1 to 1,000, for limits that come from the configuration.
   *
   * @defaultValue what each job declares
   */
  readonly concurrencyByJob?: Readonly<Record<string, number | undefined>> | undefined
}

/** Makes `use(provide)` return a provider. */
interface Binding<T = unknown> {
  readonly provide: Dependency<T>
  /** A singleton that the module can inject. NestJS creates and destroys it. */
  readonly useExisting: string | symbol | (abstract new (...args: never[]) => NoInfer<T>)
}

/** What one module contributes: the lists of `startWorker`. */
export interface ModuleWork<T extends readonly unknown[] = readonly unknown[]> extends Omit<
  WorkerDeclarations,
  'dependencies'
> {
  /** The values that the work of any module obtains with `use`, or names as `db`. @defaultValue none */
  readonly dependencies?: { readonly [K in keyof T]: Dependency | Binding<T[K]> } | undefined
}

interface Contribution {
  readonly lists: WorkerDeclarations
  readonly bindings: readonly Binding[]
}

/** By the token of its provider, whose value is the instances of the bindings. */
const contributions = new WeakMap<object, Contribution>()

/** The token of the result of `findWork`, from when the application was created. */
export const KNOWN_WORK: unique symbol = Symbol('HoldfastKnownWork')

/**
 * Adds a module's jobs, workflows, schedules and dependencies to the worker of `HoldfastModule`. List the result in the
 * module's `providers`. Creating the module throws HF_CONFIG_INVALID if the application does not import
 * `HoldfastModule`, or loads this module lazily.
 *
 * @throws HF_DECLARATION_INVALID if an option is unknown or is not a list, or if an entry is missing.
 * @example
 * provideWork({ jobs: [remind], dependencies: [{ provide: mailer, useExisting: Mailer }] })
 */
export function provideWork<T extends readonly unknown[] = []>(
  work: ModuleWork<T>,
): FactoryProvider {
  const where = 'provideWork'
  assertKnownOptions(where, work, WORKER_OPTIONS)
  for (const [option, list = []] of Object.entries(work))
    if (!Array.isArray(list) || list.includes(undefined))
      throw invalidDeclaration(
        where,
        `${option} must be a list of declarations. An entry is undefined if its file is in an import cycle`,
      )
  const entries: readonly (Dependency | Binding)[] = work.dependencies ?? []
  const bindings = entries.filter((each) => 'provide' in each)
  if (bindings.some((each) => typeof each.provide?.create !== 'function' || !each.useExisting))
    throw invalidDeclaration(
      where,
      '`provide` must be the result of dependency(...), and `useExisting` a provider. Either is undefined if its file is in an import cycle',
    )
  const dependencies = entries.filter((each): each is Dependency => !('provide' in each))
  class HoldfastWork {}
  contributions.set(HoldfastWork, { lists: { ...work, dependencies }, bindings })
  return {
    provide: HoldfastWork,
    inject: [
      { token: KNOWN_WORK, optional: true },
      ...bindings.map(({ useExisting }) => useExisting),
    ],
    useFactory(known: readonly Type[] | undefined, ...instances: unknown[]) {
      if (known?.includes(HoldfastWork) === true) return instances
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail: `the work of \`provideWork\` would never run, because ${known ? 'its module is loaded lazily' : 'the application does not import HoldfastModule'}`,
        fix: known
          ? 'Move `provideWork` to a module that the application imports from the start.'
          : 'Import `HoldfastModule.forRoot()` in the root module. To run no work, as in a test, pass `worker: false`.',
      })
    },
  }
}

/** Returns the tokens of the application's `provideWork` providers. */
export function findWork(container: ModulesContainer): readonly Type[] {
  return [...container.values()]
    .flatMap(({ providers }) => [...providers.keys()])
    .filter((token): token is Type => typeof token === 'function' && contributions.has(token))
}

/**
 * Adds the work of the modules to the root's options. Returns `undefined` if this process has nothing to run.
 *
 * @throws HF_CONFIG_INVALID, HF_DECLARATION_INVALID (effect none)
 */
export function collectWork(
  modules: ModuleRef,
  tokens: readonly Type[],
  { system: _system, worker, concurrencyByJob = {}, ...root }: HoldfastWorkerOptions,
): WorkerOptions | undefined {
  if (worker === false) return undefined
  const instances = findInstances(modules, tokens)
  const replaced = new Set(root.replacements?.map((each) => each['~replacement'].name))
  const replacements = [...instances]
    .filter(([{ name }]) => !replaced.has(name))
    .map(([declared, instance]) => replace(declared, () => instance))
  // The providers come first, so that any other dependency can use them.
  const provided = { dependencies: [...instances.keys()], replacements }
  const lists = mergeLists([provided, root], tokens)
  const options: WorkerOptions = { ...root, ...Object.fromEntries(lists) }
  const jobs = withConcurrency(options.jobs ?? [], concurrencyByJob)
  const hasWork = [...lists].some(([option, list]) => !(option in provided) && list.length > 0)
  return hasWork ? { ...options, jobs } : undefined
}

/** Joins the lists with the same name in `own` and in the modules, without duplicates. It ignores other options. */
export function mergeLists(
  own: readonly object[],
  tokens: readonly Type[],
): ReadonlyMap<string, readonly unknown[]> {
  const parts = [...own, ...tokens.map((token) => contributions.get(token)?.lists ?? {})]
  const lists = new Map<string, readonly unknown[]>()
  for (const [option, list] of parts.flatMap((part) => Object.entries(part)))
    if (Array.isArray(list))
      lists.set(option, [...new Set([...(lists.get(option) ?? []), ...list])])
  return lists
}

function findInstances(modules: ModuleRef, tokens: readonly Type[]): Map<Dependency, unknown> {
  const found = new Map<Dependency, unknown>()
  for (const token of tokens) {
    const bindings = contributions.get(token)?.bindings ?? []
    assertNotRequestScoped(
      modules,
      bindings.map(({ useExisting }) => useExisting),
    )
    const instances = modules.get<unknown[]>(token, { strict: false })
    for (const [index, { provide }] of bindings.entries()) {
      if (found.has(provide) && found.get(provide) !== instances[index])
        throw new HoldfastError('HF_CONFIG_INVALID', {
          detail: `two modules provide different instances for the dependency '${provide.name}'`,
          fix: 'Provide it in one module. The work of every module can then use it.',
        })
      found.set(provide, instances[index])
    }
  }
  return found
}

function withConcurrency(
  jobs: readonly Job[],
  limits: Readonly<Record<string, number | undefined>>,
): readonly Job[] {
  const names = jobs.map(({ name }) => name)
  assertKnownOptions('concurrencyByJob', limits, names)
  const byName = new Map(Object.entries(limits))
  return jobs.map((declared) => {
    const limit = byName.get(declared.name)
    if (limit === undefined) return declared
    const where = `concurrencyByJob: job '${declared.name}'`
    const { perInstance } = resolveQueueOptions(where, {
      concurrency: { perInstance: limit },
    }).concurrency
    return { ...declared, concurrency: { ...declared.concurrency, perInstance } }
  })
}

/** Implements `request-scoped-providers-are-refused` of `nestjs.ts`. @throws HF_CONFIG_INVALID (effect none) */
export function assertNotRequestScoped(
  modules: ModuleRef,
  inject: readonly InjectionToken[],
): void {
  const names = inject
    // `introspect` finds any token, although its type omits abstract classes.
    .filter((token) => modules.introspect(token as Type).scope === Scope.REQUEST)
    .map((token) => (typeof token === 'function' ? token.name : String(token)))
  if (names.length === 0) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `HoldfastModule injects ${names.join(', ')}, which is request-scoped or depends on a provider that is`,
    fix: "Inject only singletons, because jobs, events and workflows run without a request. To create such a provider in each job, inject a function that calls `ModuleRef.resolve` (docs/library/nestjs.md). Pass the current user in a job's input, or to services with the option `user`.",
  })
}
