/**
 * The background worker that runs a service's projections.
 *
 * Every instance runs one, and there is no leader: the instance that locks a checkpoint runs its
 * next batch. The worker uses one connection and gives each version one batch in turn, so a rebuild
 * does not stall the others. It ignores versions that its release does not declare.
 */
import type { ServiceContext } from '../../../execution/context/index.ts'
import { type BackgroundWorker, IdleBackoff } from '../../../execution/background/index.ts'
import { findDatabaseError } from '../../../db/index.ts'
import { isHoldfastError } from '../../../base/errors/index.ts'
import { type ProjectionId, projectionLabel } from '../../../model/index.ts'
import { Wakeup } from '../../../base/async/index.ts'
import { DUE_AT, isOneOf } from './checkpoint.ts'
import { onAppended } from './inline.ts'
import { Projector } from './projector.ts'
import { registerProjection } from './registration.ts'

const POLL_INTERVAL_MS = 250
const ERROR_DELAY_MS = 1_000

/** The pause after catching up, which lets the events of a busy service form batches. */
const BATCHING_DELAY_MS = 10

const SHUTDOWN_GRACE_MS = 5_000

/** Creates the worker, or returns `undefined` if the service declares no projections. */
export function createProjectionWorker(context: ServiceContext): BackgroundWorker | undefined {
  return context.service.projections.length === 0 ? undefined : new ProjectionWorker(context)
}

class ProjectionWorker implements BackgroundWorker {
  readonly #context: ServiceContext
  readonly #projectors: readonly Projector[]
  readonly #wakeup = new Wakeup()
  readonly #stopped = new Wakeup()
  readonly #idle: IdleBackoff
  #running: Promise<void> = Promise.resolve()
  #isStopping = false

  constructor(context: ServiceContext) {
    this.#context = context
    this.#idle = new IdleBackoff(context)
    // Handlers prefer the highest version, so it gets new events first.
    this.#projectors = context.service.projections
      .toSorted((one, other) => other.version - one.version)
      .map((each) => new Projector(context, each))
    onAppended(context.database, () => this.#wakeup.signal())
  }

  async verify(): Promise<void> {
    for (const { projection } of this.#projectors)
      await registerProjection(this.#context.database, projection)
  }

  start(): void {
    this.#running = this.#runUntilStopped()
  }

  async stop(): Promise<void> {
    this.#isStopping = true
    this.#wakeup.signal()
    this.#stopped.signal()
    const { promise: expired, resolve } = Promise.withResolvers<void>()
    const cancel = this.#context.world.timers.after(SHUTDOWN_GRACE_MS, resolve)
    await Promise.race([expired, this.#running])
    cancel()
  }

  async #runUntilStopped(): Promise<void> {
    const { world, service } = this.#context
    while (!this.#isStopping) {
      const pauseMs = await this.#runRound().catch((error: unknown) => this.#report(error))
      if (pauseMs === 0 || this.#isStopping) continue
      await this.#stopped.wait(world.timers, pauseMs)
      if (!this.#idle.isIdle) await this.#wakeup.wait(world.timers, POLL_INTERVAL_MS)
      else {
        await this.#idle.sleep(
          this.#wakeup,
          (bind) =>
            `(select min(${DUE_AT}) from hf.projection p where ${isOneOf(service.projections, bind)})`,
        )
      }
    }
  }

  /** Runs one batch of each version that is due, and returns the pause before the next round. */
  async #runRound(): Promise<number> {
    const stored = await this.#poll()
    const pauses: number[] = []
    for (const projector of this.#projectors) {
      const isDue = stored.get(projectionLabel(projector.projection))
      if (isDue === false || this.#isStopping) continue
      this.#idle.markBusy()
      try {
        // An operator can remove the checkpoint of a version that is still running.
        if (isDue === undefined)
          await registerProjection(this.#context.database, projector.projection)
        pauses.push((await projector.runBatch()) === 'more' ? 0 : BATCHING_DELAY_MS)
      } catch (error) {
        pauses.push(this.#report(error))
      }
    }
    return pauses.length === 0 ? BATCHING_DELAY_MS : Math.min(...pauses)
  }

  /** Returns, for the label of each declared version that is stored, whether it needs a batch. */
  async #poll(): Promise<ReadonlyMap<string, boolean>> {
    const { database, service } = this.#context
    const params: unknown[] = []
    const isDeclared = isOneOf(service.projections, (value) => `$${params.push(value)}`)
    const { rows } = await database.query<ProjectionId & { isDue: boolean }>(
      `select name, version, coalesce(${DUE_AT} <= now(), false) as "isDue"
       from hf.projection p where ${isDeclared}`,
      params,
      { isLosable: true },
    )
    return new Map(rows.map((row) => [projectionLabel(row), row.isDue]))
  }

  /** Reports an error that no event caused, and returns the pause before the next attempt. */
  #report(error: unknown): number {
    const { service, onTelemetry } = this.#context
    this.#idle.markBusy()
    const code = (isHoldfastError(error) ? error : findDatabaseError(error))?.code
    const event = { service: service.name, operation: 'projector', code, error }
    onTelemetry({ type: 'error', ...event, traceId: undefined })
    return ERROR_DELAY_MS
  }
}
