/**
 * Holds the databases of a system under test, and starts one run after another on them.
 */
import { checkReplacements, HoldfastError, openImageCache, type System } from 'holdfast/internal'
import { type Stub, stub } from '../../../stubs/index.ts'
import type { InstancePool } from '../../database/instance-pool.ts'
import type { OpenPostgres } from '../../database/postgres.ts'
import { resolveStubs } from '../../cluster/external-stub.ts'
import { hashOwnCode, useDiskCache } from '../../node/disk-cache.ts'
import { planDatabases } from '../plan-databases.ts'
import type { DatabasePlan } from '../../cluster/prepared-database.ts'
import { resetDatabases, returnPool, takePool, withSimulatedGlobals } from '../simulate.ts'
import { validateAllow } from '../../checks/verdict/allow.ts'
import { type InteractiveOptions, InteractiveRun } from './interactive-run.ts'

/** Chooses the services that run and what replaces the others. */
export interface InteractiveSystemOptions extends Omit<InteractiveOptions, 'replaced'> {
  readonly only?: readonly string[]
}

/** A system whose databases are reserved until it is closed. */
export class InteractiveSystem {
  readonly #system: System
  readonly #options: InteractiveOptions
  readonly #plans: readonly DatabasePlan[]
  readonly #postgres: OpenPostgres
  readonly #pool: InstancePool

  private constructor(
    system: System,
    options: InteractiveOptions,
    plans: readonly DatabasePlan[],
    postgres: OpenPostgres,
  ) {
    this.#system = system
    this.#options = options
    this.#plans = plans
    this.#postgres = postgres
    this.#pool = takePool(postgres)
  }

  /** @throws HF_CONFIG_INVALID if the options do not match the system, and HF_MIGRATION_*. */
  static async open(
    system: System,
    { only, ...options }: InteractiveSystemOptions,
    postgres: OpenPostgres,
  ): Promise<InteractiveSystem> {
    const all = [...system.services, ...system.external]
    checkReplacements(system.services, options.replacements)
    validateAllow(system, options)
    const stubs = await resolveStubs(system, options.stubs, all)
    const names = system.services.map(({ name }) => name).filter((name) => !(name in stubs))
    const wrong = only?.find((name) => !names.includes(name))
    if (wrong !== undefined || only?.length === 0) {
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail: `\`only\` must list services of the system that have no stub; got ${wrong ?? 'none'}`,
        fix: `Choose from: ${names.join(', ')}.`,
      })
    }
    const services = system.services.filter(({ name }) => (only ?? names).includes(name))
    const replaced = system.services.filter((each) => !services.includes(each))
    // These stubs acknowledge events, and fail the test if they are called.
    const empty = all
      .filter((each) => !services.some(({ name }) => name === each.name))
      .map(({ name, contract }): [string, Stub] => [name, stub(contract, { handlers: {} })])
    const resolved = {
      ...options,
      stubs: { ...Object.fromEntries(empty), ...stubs },
      replaced: replaced.map(({ name }) => name),
    }
    const plans = await planDatabases({ ...system, services }, {})
    return new InteractiveSystem(system, resolved, plans, postgres)
  }

  /** The names of the services that run. */
  get services(): readonly string[] {
    return this.#plans.map(({ name }) => name)
  }

  /** Starts a run on freshly migrated databases. Stop the previous run first. `onCreated` precedes its processes. */
  async startRun(onCreated: (run: InteractiveRun) => void): Promise<InteractiveRun> {
    const codeHash = await hashOwnCode()
    const run = await withSimulatedGlobals(async () => {
      // Each test file has its own process, and only the first needs to run the migrations.
      using _ = useDiskCache(openImageCache('migrated'), codeHash)
      const prepared = await resetDatabases(this.#pool, this.#plans)
      return new InteractiveRun(this.#system, prepared, this.#options)
    })
    onCreated(run)
    try {
      await run.start()
      return run
    } catch (error) {
      await run.stop()
      throw error
    }
  }

  /** Releases the databases for another test or a simulation. Call it once. */
  close(): void {
    returnPool(this.#postgres, this.#pool)
  }
}
