/**
 * Simulates a rolling deploy: services start at the previous version and are upgraded at different
 * times.
 *
 * During every deploy the two versions communicate with each other, which a test of either version
 * alone never covers. Each seed therefore decides which processes start at the previous version and
 * when each is replaced. Rows that the previous version wrote to outboxes and tables remain after
 * the deploy.
 *
 * Invariants:
 *   processes-are-never-downgraded: The seed decides which version a process runs, and a process is never downgraded.
 *   cross-version-rejection-is-violation: A message that one version sends and the other's contract rejects is a
 *     violation, even if the sender retries until the deploy is over.
 *   deploy-ends-on-new-version: After `finish`, every service is running or starting the new version. Only that version
 *     has to become idle.
 *
 * The tables have the new version's schema from the start, because migrations run before the new
 * code does.
 */
import type { Service, System, TelemetryEvent } from 'holdfast/internal'
import { randomFor } from '../kernel/prng.ts'
import { FAULT_KINDS, type FaultKind } from '../kernel/faults/fault.ts'
import { WORKLOAD_NAME } from '../network/identity.ts'
import type { Incarnation, Process } from '../kernel/process.ts'
import type { Scheduler } from '../kernel/scheduler.ts'

/** The probability that a process runs the new version from the start. */
const NEW_VERSION_RATIO = 0.25

/** The latest time at which a process is upgraded, in ms after the start of the fault phase. */
const DEPLOY_MS_MAX = 8_000

/** How long a process has to stop before it is killed, as in Kubernetes. */
const STOP_GRACE_MS = 30_000

/** Error codes that mean that a message does not match the receiver's contract. */
const CONTRACT_MISMATCH_CODES = [
  'HF_INPUT_INVALID',
  'HF_RESPONSE_INVALID',
  'HF_EVENT_INVALID',
  'HF_OPERATION_UNKNOWN',
]

/** A service as one version of the system declares it. */
export interface Version {
  readonly service: Service
  readonly system: System
}

/** The options of a run that describe the previous release. */
export interface Releases {
  readonly previousVersion?: System | undefined
  readonly programs?:
    | Readonly<Record<string, { readonly entry: URL; readonly previousEntry?: URL }>>
    | undefined
  readonly startsOnPrevious?: boolean | undefined
}

/** True if a service or a program has a previous release. */
export function hasPreviousRelease({ previousVersion, programs = {} }: Releases): boolean {
  return (
    previousVersion !== undefined ||
    Object.values(programs).some(({ previousEntry }) => previousEntry !== undefined)
  )
}

/** Tracks which processes run the previous version and upgrades them. */
export class RollingDeploy {
  readonly #seed: number
  readonly #scheduler: Scheduler
  readonly #releases: Releases
  readonly #stops = new WeakMap<Incarnation, () => Promise<void>>()
  readonly #stopping = new WeakSet<Incarnation>()
  /** The processes that have been upgraded. */
  readonly #replaced = new Set<string>()

  constructor(seed: number, scheduler: Scheduler, releases: Releases = {}) {
    this.#seed = seed
    this.#scheduler = scheduler
    this.#releases = releases
  }

  /** Returns the version that the process runs if it starts now. `current` is its new version. */
  versionOf(process: string, current: Version): Version {
    const { name } = current.service
    return (
      (this.isPrevious({ name: process, service: name }) && this.#findPreviousVersion(name)) ||
      current
    )
  }

  /** True if the process runs the previous release if it starts now. */
  isPrevious({ name, service }: Pick<Process, 'name' | 'service'>): boolean {
    const { programs, startsOnPrevious } = this.#releases
    const previous = programs?.[service]?.previousEntry ?? this.#findPreviousVersion(service)
    if (previous === undefined || this.#replaced.has(name)) return false
    return startsOnPrevious ?? randomFor(this.#seed, `new ${name}`) >= NEW_VERSION_RATIO
  }

  /** Sets how `deploy` stops an incarnation. It has stopped when `stop` settles, or when it exits. */
  onStop(incarnation: Incarnation, stop: () => Promise<void>): void {
    this.#stops.set(incarnation, stop)
  }

  /** True if `deploy` has told the incarnation to stop. */
  isStopping(incarnation: Incarnation): boolean {
    return this.#stopping.has(incarnation)
  }

  /** True if the incarnation was started by a deploy, or after one. */
  isDeployed(incarnation: Incarnation): boolean {
    return this.#replaced.has(incarnation.process.name) && !this.isStopping(incarnation)
  }

  /** Stops every process gracefully, and then starts it on the current release. */
  deploy(services: readonly Process[]): void {
    for (const process of services) {
      const actor = process.alive
      this.#replaced.add(process.name)
      if (actor === undefined || this.isStopping(actor)) continue
      this.#stopping.add(actor)
      this.#scheduler.note(process.name, 'deploy', 'upgrading to the new version')
      const restart = (): void => {
        if (actor.isDead) return
        process.crash('replaced by the new version')
        process.start()
      }
      const stop = this.#stops.get(actor) ?? (async (): Promise<void> => {})
      const run = (): void => void stop().then(restart, restart)
      this.#scheduler.at({ afterUs: 0, actor, label: 'stop', run })
      this.#scheduler.at({ afterUs: STOP_GRACE_MS * 1_000, actor, label: 'kill', run: restart })
    }
  }

  /** Schedules the upgrade of every process that runs the previous version. */
  begin(services: readonly Process[]): void {
    if (this.#releases.startsOnPrevious === true) return
    for (const process of services) {
      if (!this.isPrevious(process)) continue
      this.#scheduler.note(process.name, 'version', 'previous')
      const afterUs = randomFor(this.#seed, `deploy ${process.name}`) * DEPLOY_MS_MAX * 1_000
      const run = (): void => this.#replace(process)
      this.#scheduler.at({ afterUs, label: `deploy ${process.name}`, run })
    }
  }

  /** Immediately upgrades every process that still runs the previous version. */
  finish(services: readonly Process[]): void {
    for (const process of services) this.#replace(process)
  }

  #replace(process: Process): void {
    if (!this.isPrevious(process)) return
    this.#replaced.add(process.name)
    this.#scheduler.note(process.name, 'deploy', 'upgrading to the new version')
    process.crash('replaced by the new version')
    process.start()
  }

  #findPreviousVersion(name: string): Version | undefined {
    const system = this.#releases.previousVersion
    const service = system?.services.find((each) => each.name === name)
    return system && service && { service, system }
  }
}

/**
 * Describes the contract mismatch that a telemetry event reports, if any. Calls from the workload
 * are ignored.
 */
export function describeContractMismatch(event: TelemetryEvent): string | undefined {
  // A denied event is delivered after the deploy, but a denied call fails.
  if (event.type === 'access.denied') {
    if (!event.enforced || event.kind === 'event' || event.caller === WORKLOAD_NAME)
      return undefined
    return `${event.caller}>${event.operation}: HF_CALLER_DENIED: the two services run different versions, and that of ${event.service} does not allow this call. Add an operation to \`only\` one release before the first call, and remove it one release after the last`
  }
  if (event.type !== 'call.completed' && event.type !== 'event.delivery_failed') return undefined
  const errorText = event.type === 'call.completed' ? (event.code ?? '') : event.error
  const isBetweenServices = !event.edge.startsWith('client>')
  const isMismatch =
    isBetweenServices && CONTRACT_MISMATCH_CODES.some((code) => errorText.includes(code))
  return isMismatch ? `${event.edge}: ${errorText}` : undefined
}

/**
 * Returns the fault kinds to inject. With a previous version, it omits those that look like a
 * contract mismatch.
 */
export function allowedFaultKinds({
  faults = FAULT_KINDS,
  previousVersion,
}: {
  readonly faults?: readonly FaultKind[]
  readonly previousVersion?: System
}): readonly FaultKind[] {
  const misleading: readonly FaultKind[] = ['response-corruption', 'dns-misroute']
  return previousVersion === undefined
    ? faults
    : faults.filter((kind) => !misleading.includes(kind))
}
