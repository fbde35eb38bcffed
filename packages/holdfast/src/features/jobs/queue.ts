/**
 * Fills one worker's slots for the jobs with one name. Each name has its own slots, so a backlog of one
 * does not delay the others.
 */
import type { ServiceContext } from '../../execution/context/index.ts'
import { type Job, jobOperation } from '../../model/index.ts'
import { claim, type ClaimedJob, type ClaimRequest } from './claim.ts'
import { type HeldTenant, isolationMs } from './crashes.ts'
import { type Lane, Lanes } from './lanes.ts'
import { isShared, type Limits, limitsOf, tenantPart } from './limits.ts'
import { listLanes, listTenants } from './poll.ts'
import type { ActiveOverride } from '../../policy/index.ts'

/** The number of lanes that one claim considers. */
const CANDIDATES = 64

/** The wait for a lane whose jobs are locked, usually by another worker's claim. */
const LOCKED_MS = 50

/** What a claim needs to know about the worker. */
export interface WorkerState extends Pick<ClaimRequest, 'owner' | 'timersFromMs'> {
  readonly heldTenants: readonly HeldTenant[]
  readonly mayStartSuspect: boolean
}

/** The jobs of one name. Calls of its asynchronous methods must not overlap. */
export class JobQueue {
  readonly job: Job
  readonly lanes: Lanes = new Lanes()
  readonly #context: ServiceContext
  readonly #limits: Limits
  readonly #overrideTargets: readonly string[]
  readonly #running = new Set<ClaimedJob>()
  /** The jobs that have ended since the last claim began. */
  #ended: ClaimedJob[] = []

  /** @throws HF_CONFIG_INVALID if the shards cannot divide a limit. */
  constructor(context: ServiceContext, job: Job) {
    this.job = job
    this.#context = context
    this.#limits = {
      ...limitsOf(job, context.shards?.all.length ?? 1),
      overrideRoom: (tenant) => this.#overrideRoom(tenant),
    }
    this.#overrideTargets = [
      jobOperation(job),
      ...(job.saga === undefined ? [] : [`${job.service}:${job.saga}`]),
    ]
  }

  /** True if this worker could start any tenant's job at once. */
  get hasRoom(): boolean {
    return this.#running.size < tenantPart('any', this.#limits.slots)
  }

  /** Frees the slot of a job. */
  free(claimed: ClaimedJob): void {
    this.#running.delete(claimed)
    if (isShared(this.#limits)) this.#ended.push(claimed)
  }

  /** Lists the next pages of tenants and lanes, if any are due. @throws HF_DB_* */
  async list(): Promise<void> {
    const { lanes, job } = this
    const { database } = this.#context
    const from = lanes.tenantsToList
    if (from !== undefined) lanes.addTenants(await listTenants(database, job.name, from))
    const cursors = lanes.lanesToList
    if (cursors.length === 0) return
    const pages = Map.groupBy(await listLanes(database, job.name, cursors), ({ tenant }) => tenant)
    for (const { tenant } of cursors) lanes.addPage(tenant, pages.get(tenant) ?? [])
  }

  /** Claims jobs for the free slots. `retryInMs` applies unless a job arrives or ends. @throws HF_DB_* */
  async claim(worker: WorkerState): Promise<{ jobs: readonly ClaimedJob[]; retryInMs: number }> {
    const { lanes, job } = this
    const { database, world } = this.#context
    const limits = this.#limits
    // The worker's next poll tries again after an override has ended or has room.
    if (this.#running.size >= limits.slots || this.#overrideRoom() === 0)
      return { jobs: [], retryInMs: Infinity }
    for (const each of this.#ended.splice(0)) lanes.block(each, -Infinity)
    const nowMs = world.clock.monotonicMs()
    const chosen = lanes.choose(CANDIDATES, nowMs, this.#admission(worker))
    if (chosen.length === 0) {
      const hasUnlisted = lanes.tenantsToList !== undefined || lanes.lanesToList.length > 0
      return { jobs: [], retryInMs: hasUnlisted ? 0 : lanes.nextUnblockMs(nowMs) - nowMs }
    }
    const result = await claim(database, {
      ...worker,
      job,
      limits,
      lanes: chosen,
      local: [...this.#running],
    })
    const laterMs = world.clock.monotonicMs()
    for (const lane of result.blocked) lanes.block(lane, laterMs + lane.forMs)
    for (const [index, lane] of result.shares.entries()) {
      const { jobs = [], fromMs = null } = result.taken[index] ?? {}
      lanes.served(lane, fromMs)
      if (jobs.length === 0 && fromMs !== null) lanes.block(lane, laterMs + LOCKED_MS)
    }
    const jobs = result.taken.flatMap((each) => each.jobs)
    for (const each of jobs) {
      this.#running.add(each)
      for (const override of this.#findOverrides(each.tenant))
        override.recordStart(laterMs, this.#rateKey)
    }
    return { jobs, retryInMs: result.shares.length > 0 ? 0 : result.retryInMs }
  }

  get #rateKey(): string {
    return `${this.#context.shard}/${this.job.name}`
  }

  #findOverrides(tenant: string | undefined): readonly ActiveOverride[] {
    const { operatorOverrides, world } = this.#context
    return operatorOverrides?.find(world.clock.monotonicMs(), this.#overrideTargets, tenant) ?? []
  }

  #overrideRoom(tenant?: string): number {
    const rooms = this.#findOverrides(tenant).map((override) => {
      const running = [...this.#running].filter((each) =>
        ['', each.tenant].includes(override.stored.tenant),
      )
      return override.room(this.#context.world.clock.monotonicMs(), running.length, this.#rateKey)
    })
    return Math.min(...rooms)
  }

  /** Rules out the lanes that need no statement to be ruled out. */
  #admission({ heldTenants, mayStartSuspect }: WorkerState): (lane: Lane) => boolean {
    const running = Map.groupBy(this.#running, ({ tenant }) => tenant)
    return ({ tenant, rank }) => {
      if (this.#overrideRoom(tenant) === 0) return false
      if ((running.get(tenant)?.length ?? 0) >= tenantPart(tenant, this.#limits.slots)) return false
      const held = heldTenants.find((each) => each.name === this.job.name && each.tenant === tenant)
      return isolationMs(rank) > 0
        ? mayStartSuspect && held?.isStopped !== true
        : held === undefined
    }
  }
}
