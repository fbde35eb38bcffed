/**
 * The background worker that runs a service's projections.
 *
 * Every instance runs one, and there is no leader: the instance that locks a checkpoint runs its
 * next batch. The worker uses one connection and gives each version one batch in turn, so a rebuild
 * does not stall the others. It ignores versions that its release does not declare.
 */
import type { ServiceContext } from '../../../execution/context/index.ts'
import {
  BackgroundLoop,
  type BackgroundWorker,
  type StepResult,
} from '../../../execution/background/index.ts'
import { type ProjectionId, projectionLabel } from '../../../model/index.ts'
import { DUE_AT, isOneOf } from './checkpoint.ts'
import { onAppended } from './inline.ts'
import { Projector } from './projector.ts'
import { registerProjection } from './registration.ts'

const POLL_INTERVAL_MS = 250

/** The pause after catching up, which lets the events of a busy service form batches. */
const BATCHING_DELAY_MS = 10

const SHUTDOWN_GRACE_MS = 5_000

/** Creates the worker of a service that declares projections. */
export function createProjectionWorker(context: ServiceContext): BackgroundWorker {
  return new ProjectionWorker(context)
}

class ProjectionWorker implements BackgroundWorker {
  readonly #context: ServiceContext
  readonly #projectors: readonly Projector[]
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
    // Handlers prefer the highest version, so it gets new events first.
    this.#projectors = projections
      .toSorted((one, other) => other.version - one.version)
      .map((each) => new Projector(context, each))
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

  /** Runs one batch of each version that is due. It fails only if no version has made progress. */
  async #runRound(): Promise<StepResult> {
    const stored = await this.#poll()
    const results = new Set<string>()
    for (const projector of this.#projectors) {
      const isDue = stored.get(projectionLabel(projector.projection))
      if (isDue === false || this.#loop.isStopping) continue
      this.#loop.markBusy()
      try {
        // An operator can remove the checkpoint of a version that is still running.
        if (isDue === undefined)
          await registerProjection(this.#context.database, projector.projection)
        results.add(await projector.runBatch())
      } catch (error) {
        this.#loop.report(error)
        results.add('failed')
      }
    }
    if (results.has('more')) return 0
    if (results.has('failed') && results.size === 1) return 'failed'
    await this.#loop.pause(BATCHING_DELAY_MS)
    return POLL_INTERVAL_MS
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
