/**
 * The background worker that runs a service's projections.
 *
 * Every instance runs one, and there is no leader: the instance that locks a checkpoint runs its
 * next batch. Each version runs its batches on its own, so a rebuild or a slow projection does not
 * stall the others. It ignores versions that its release does not declare.
 */
import type { ServiceContext } from '../../../services/context/service-context.ts'
import { BackgroundLoop } from '../../../core/runtime/background/background-loop.ts'
import type { BackgroundWorker } from '../../../core/runtime/background/background-worker.ts'
import { type ProjectionId, projectionLabel } from '../declarations/projection.ts'
import { DUE_AT, isOneOf } from './checkpoint.ts'
import { onAppended } from './inline.ts'
import { type BatchResult, Projector } from './projector.ts'
import { registerProjection } from './registration.ts'

const POLL_INTERVAL_MS = 250

/** The pause after catching up, which lets the events of a busy service form batches. */
const BATCHING_DELAY_MS = 10

/** The pause after a batch that failed for a reason other than its events. */
const FAILURE_DELAY_MS = 1_000

const SHUTDOWN_GRACE_MS = 5_000

/** Creates the worker of a service that declares projections. */
export function createProjectionWorker(context: ServiceContext): BackgroundWorker {
  return new ProjectionWorker(context)
}

class ProjectionWorker implements BackgroundWorker {
  readonly #context: ServiceContext
  readonly #projectors: readonly Projector[]
  readonly #running = new Set<Projector>()
  readonly #loop: BackgroundLoop

  constructor(context: ServiceContext) {
    const { projections } = context.service
    this.#context = context
    this.#loop = new BackgroundLoop(context, {
      name: 'projector',
      step: () => this.#runRound(),
      idle: {
        dueAt: (bind) =>
          `(select min(${DUE_AT}) from hf.projection p where ${isOneOf(projections, bind)})`,
      },
      abandonMs: SHUTDOWN_GRACE_MS,
    })
    const turn = {}
    // Handlers prefer the highest version, so it gets new events first.
    this.#projectors = projections
      .toSorted((one, other) => other.version - one.version)
      .map((each) => new Projector(context, each, turn))
    onAppended(context.database, () => this.#loop.wake())
  }

  async verify(): Promise<void> {
    for (const { projection } of this.#projectors)
      await registerProjection(this.#context.database, projection)
  }

  start(): void {
    this.#loop.start()
  }

  stop(): Promise<void> {
    return this.#loop.stop()
  }

  /** Starts each version that is due and not running. */
  async #runRound(): Promise<number> {
    if (this.#running.size === this.#projectors.length) return POLL_INTERVAL_MS
    const stored = await this.#poll()
    for (const projector of this.#projectors) {
      const isDue = stored.get(projectionLabel(projector.projection))
      if (isDue === false || this.#running.has(projector)) continue
      this.#running.add(projector)
      const batches = this.#catchUp(projector, isDue !== undefined)
      this.#loop.spawn(batches.finally(() => this.#running.delete(projector)))
    }
    await this.#loop.pause(BATCHING_DELAY_MS)
    return POLL_INTERVAL_MS
  }

  async #catchUp(projector: Projector, isRegistered: boolean): Promise<void> {
    try {
      // An operator can remove the checkpoint of a version that is still running.
      if (!isRegistered) await registerProjection(this.#context.database, projector.projection)
      let result: BatchResult = 'more'
      while (result === 'more' && !this.#loop.isStopping) result = await projector.runBatch()
      await this.#loop.pause(result === 'busy' ? POLL_INTERVAL_MS : BATCHING_DELAY_MS)
    } catch (error) {
      this.#loop.report(error)
      await this.#loop.pause(FAILURE_DELAY_MS)
    }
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
}
