/**
 * The nemesis crashes and pauses processes, disrupts links and changes clocks at times chosen by
 * the seed.
 *
 * The network injects message faults and the database server injects statement faults. The nemesis
 * injects the faults that no operation triggers. Its nth attempt depends only on the seed and n, so
 * omitting one does not change the others.
 *
 * Invariants:
 *   crashed-processes-restart: A crashed process is restarted after 20 ms to 2 s, as by a supervisor.
 *   partitions-heal: A partition heals within 40 s, or when the recovery phase starts. A flapping link heals within 6
 *     s.
 *   paused-processes-resume: A paused process resumes within 40 s. Its clocks keep running during the pause.
 *   slow-links-recover: A link is slow for at most 6 s, and a name is misrouted for at most 3 s.
 */
import { assert } from 'holdfast/internal'
import { randomFor } from '../kernel/prng.ts'
import type { ProgramReplica } from '../database/wire-session.ts'
import type { Standby } from '../database/standby.ts'
import type { FaultKind, Faults } from '../kernel/faults/fault.ts'
import { outageMs } from '../kernel/faults/fault-duration.ts'
import type { SimulatedNetwork } from '../network/network.ts'
import type { Process } from '../kernel/process.ts'
import type { Scheduler } from '../kernel/scheduler.ts'

/** Dividing this by a kind's probability gives the mean time between attempts, in milliseconds. */
const BASE_INTERVAL_MS = 12

/** The system size to which that mean time applies. */
const REFERENCE_PROCESS_COUNT = 5
const REFERENCE_LINK_COUNT = 15

/** How long a crashed process or database stays down. */
const DOWN_MS = { min: 20, max: 2_000 }
const MISROUTE_MS = { min: 50, max: 3_000 }
const JUMP_MS = { min: 100, max: 30_000 }

const SLOW_LINK_MS = { min: 200, max: 6_000 }

/** The minimum lag of a standby, in milliseconds. */
const LAG_MS_MIN = 1

/** The ratio of a replica's maximum lag to its minimum lag. A shorter lag would go unnoticed. */
const LAG_RANGE_RATIO = 20

/** The latency that a slow link adds to each message, in milliseconds. */
const EXTRA_LATENCY_MS = { min: 50, max: 1_000 }

/** The probability that a misrouted name does not resolve at all. */
const UNKNOWN_HOST_PROBABILITY = 0.4

/** A flapping link is cut `count` times, each time for a random fraction of `everyMs`. */
const FLAPS = { count: 12, everyMs: 500 }

/** Scales down the probability of a crash at a commit, because commits are frequent. */
const COMMIT_WEIGHT = 0.25

/** The targets of the nemesis and the components through which it injects faults. */
export interface NemesisContext {
  readonly seed: number
  readonly scheduler: Scheduler
  readonly faults: Faults
  readonly network: SimulatedNetwork
  /** The processes that may be crashed or paused. */
  readonly crashable: readonly Process[]
  /** The processes whose links may be disrupted. */
  readonly processes: readonly Process[]
  /** The clocks that may jump, which belong to processes and database servers. */
  readonly clocks: readonly { readonly name: string; jump(ms: number): void }[]
  /** The standbys that may be promoted. */
  readonly standbys: readonly Standby[]
  /** The read replicas that may lag. */
  readonly replicas: readonly ProgramReplica[]
}

/** Starts injecting faults. Injection stops when the fault phase ends. */
export function startNemesis(context: NemesisContext): void {
  const first = context.faults.firstOrdinal
  if (context.crashable.length > 0) {
    scheduleNextFault(context, 'crash', first, injectCrash)
    scheduleNextFault(context, 'process-pause', first, injectPause)
  }
  if (context.processes.length > 1) {
    scheduleNextFault(context, 'partition', first, injectPartition)
    scheduleNextFault(context, 'one-way-partition', first, injectOneWayPartition)
    scheduleNextFault(context, 'flapping', first, injectFlapping)
    scheduleNextFault(context, 'slow-link', first, injectSlowLink)
    scheduleNextFault(context, 'dns-misroute', first, injectMisroute)
  }
  scheduleNextFault(context, 'clock-jump', first, injectClockJump)
  if (context.standbys.length > 0) scheduleNextFault(context, 'failover', first, injectFailover)
  if (context.replicas.length > 0)
    scheduleNextFault(context, 'replica-lag', first, injectReplicaLag)
}

/** May crash a process at the moment of a commit, before it learns that the commit succeeded. */
export function maybeCrashAtCommit(
  { seed, faults }: Pick<NemesisContext, 'seed' | 'faults'>,
  process: Process,
  ordinal: number,
  database: string,
): void {
  // Each shard counts its own commits.
  const target = `${process.name} at commit${database.includes('/') ? ` on ${database}` : ''}`
  if (process.alive === undefined) return
  // A Holdfast service starts from migrated tables, and runs no SQL of its own until it is ready.
  const isAtStart = process.isProgram && faults.injectAtFirstStart(process.name, ordinal)
  if (!isAtStart && !faults.maybeInject('crash', target, ordinal, COMMIT_WEIGHT)) return
  process.crash(`killed at commit ${ordinal}`)
  process.start(chooseDownMs({ seed, faults }, target, ordinal))
}

/** Returns the duration of the fault `crash:target#ordinal`. */
export function chooseDownMs(
  { seed, faults }: Pick<NemesisContext, 'seed' | 'faults'>,
  target: string,
  ordinal: number,
): number {
  const downMs = sampleLogUniform(DOWN_MS, randomFor(seed, `down ${target}`, ordinal))
  return faults.scaleDuration(`crash:${target}#${ordinal}`, downMs)
}

function scheduleNextFault(
  context: NemesisContext,
  kind: FaultKind,
  ordinal: number,
  inject: (context: NemesisContext, ordinal: number) => void,
): void {
  const { seed, scheduler, faults } = context
  const probability = faults.probability(kind)
  if (probability === 0) return
  const meanMs = BASE_INTERVAL_MS / probability / computeSizeFactor(context, kind)
  const afterUs = -Math.log(1 - randomFor(seed, `${kind} when`, ordinal)) * meanMs * 1_000
  const run = (): void => {
    // An attempt that is left over from an earlier fault window must not run in this one.
    if (!faults.isActive || ordinal < faults.firstOrdinal) return
    inject(context, ordinal)
    scheduleNextFault(context, kind, ordinal + 1, inject)
  }
  scheduler.at({ afterUs, label: `nemesis ${kind}`, recurs: 'poll', run })
}

const LINK_FAULTS: ReadonlySet<FaultKind> = new Set([
  'partition',
  'one-way-partition',
  'flapping',
  'slow-link',
  'dns-misroute',
])

/**
 * Lowers the fault rate in small systems, so that the rate per process or link stays about the
 * same.
 */
function computeSizeFactor({ crashable, processes }: NemesisContext, kind: FaultKind): number {
  const links = (processes.length * (processes.length - 1)) / 2
  return Math.min(
    1,
    LINK_FAULTS.has(kind)
      ? links / REFERENCE_LINK_COUNT
      : crashable.length / REFERENCE_PROCESS_COUNT,
  )
}

function injectCrash({ seed, faults, crashable }: NemesisContext, ordinal: number): void {
  const process = pick(crashable, randomFor(seed, 'crash target', ordinal))
  if (process?.alive === undefined) return
  const name = `crash:${process.name}#${ordinal}`
  if (!faults.inject(name)) return
  process.crash('killed')
  process.start(
    faults.scaleDuration(
      name,
      sampleLogUniform(DOWN_MS, randomFor(seed, 'crash duration', ordinal)),
    ),
  )
}

function injectPause({ seed, faults, crashable }: NemesisContext, ordinal: number): void {
  const process = pick(crashable, randomFor(seed, 'process-pause target', ordinal))
  if (process?.alive === undefined) return
  const name = `process-pause:${process.name}#${ordinal}`
  if (!faults.inject(name)) return
  process.pause(
    faults.scaleDuration(name, outageMs(seed, randomFor(seed, 'process-pause duration', ordinal))),
  )
}

function injectPartition(context: NemesisContext, ordinal: number): void {
  const [one, other] = pickPair(context, 'partition', ordinal)
  const name = `partition:${one.name}|${other.name}#${ordinal}`
  if (!context.faults.inject(name)) return
  const forMs = outageMs(context.seed, randomFor(context.seed, 'partition duration', ordinal))
  context.network.links.cut(one.name, other.name, context.faults.scaleDuration(name, forMs))
}

function injectOneWayPartition(context: NemesisContext, ordinal: number): void {
  const [from, to] = pickPair(context, 'one-way-partition', ordinal)
  const name = `one-way-partition:${from.name}>${to.name}#${ordinal}`
  if (!context.faults.inject(name)) return
  const forMs = outageMs(
    context.seed,
    randomFor(context.seed, 'one-way-partition duration', ordinal),
  )
  context.network.links.cutOneWay(from.name, to.name, context.faults.scaleDuration(name, forMs))
}

/** Cuts and heals a link repeatedly, so that connections break before their requests finish. */
function injectFlapping(context: NemesisContext, ordinal: number): void {
  const { seed, scheduler, network, faults } = context
  const [{ name: one }, { name: other }] = pickPair(context, 'flapping', ordinal)
  const name = `flapping:${one}|${other}#${ordinal}`
  if (!faults.inject(name)) return
  for (let count = 0; count < faults.scaleDuration(name, FLAPS.count); count += 1) {
    const fraction = randomFor(seed, `flap ${ordinal}`, count)
    const run = (): void => {
      if (faults.isActive) network.links.cut(one, other, fraction * FLAPS.everyMs)
    }
    scheduler.at({ afterUs: count * FLAPS.everyMs * 1_000, label: `flap ${one}|${other}`, run })
  }
}

function injectClockJump({ seed, faults, clocks }: NemesisContext, ordinal: number): void {
  const clock = pick(clocks, randomFor(seed, 'clock-jump target', ordinal))
  if (clock === undefined) return
  const name = `clock-jump:${clock.name}#${ordinal}`
  if (!faults.inject(name)) return
  const sign = randomFor(seed, 'clock-jump where', ordinal) < 0.5 ? -1 : 1
  const ms = sampleLogUniform(JUMP_MS, randomFor(seed, 'clock-jump amount', ordinal))
  clock.jump(sign * faults.scaleDuration(name, ms))
}

/** Fails a primary database over to a standby that is missing the most recent commits. */
function injectFailover({ seed, faults, standbys }: NemesisContext, ordinal: number): void {
  const standby = pick(standbys, randomFor(seed, 'failover target', ordinal))
  if (standby === undefined) return
  const name = `failover:${standby.name}#${ordinal}`
  if (!faults.inject(name)) return
  const lag = { min: LAG_MS_MIN, max: Math.max(standby.lagMsMax, LAG_MS_MIN) }
  standby.failOver(
    faults.scaleDuration(name, sampleLogUniform(lag, randomFor(seed, 'failover lag', ordinal))),
    { mayReconnect: randomFor(seed, 'failover outcome', ordinal) < 0.3 },
  )
}

/** Stops replication to a read replica for a while, so that it returns stale data. */
function injectReplicaLag({ seed, faults, replicas }: NemesisContext, ordinal: number): void {
  const replica = pick(replicas, randomFor(seed, 'replica-lag target', ordinal))
  if (replica === undefined) return
  const name = `replica-lag:${replica.name}#${ordinal}`
  if (!faults.inject(name)) return
  const { lagMsMax: max } = replica
  const lag = { min: max / LAG_RANGE_RATIO, max }
  replica.startLag(
    faults.scaleDuration(name, sampleLogUniform(lag, randomFor(seed, 'replica-lag', ordinal))),
  )
}

/** Adds latency to every message on a link, as a congested router or a running backup would. */
function injectSlowLink(context: NemesisContext, ordinal: number): void {
  const { seed, faults, network } = context
  const [one, other] = pickPair(context, 'slow-link', ordinal)
  const name = `slow-link:${one.name}|${other.name}#${ordinal}`
  if (!faults.inject(name)) return
  const extraMs = sampleLogUniform(EXTRA_LATENCY_MS, randomFor(seed, 'slow-link amount', ordinal))
  const forMs = sampleLogUniform(SLOW_LINK_MS, randomFor(seed, 'slow-link duration', ordinal))
  network.links.slow(one.name, other.name, { extraMs, forMs: faults.scaleDuration(name, forMs) })
}

/** Makes a name temporarily fail to resolve, or resolve to a different process. */
function injectMisroute(context: NemesisContext, ordinal: number): void {
  const { seed, faults, network, processes } = context
  const [from, to] = pickPair(context, 'dns-misroute', ordinal)
  const name = `dns-misroute:${from.name}>${to.name}#${ordinal}`
  if (!faults.inject(name)) return
  const others = processes.filter((each) => each !== to)
  const roll = randomFor(seed, 'dns-misroute where', ordinal)
  const wrongProcess =
    roll < UNKNOWN_HOST_PROBABILITY ? undefined : pick(others, randomFor(seed, 'target', ordinal))
  const forMs = sampleLogUniform(MISROUTE_MS, randomFor(seed, 'dns-misroute duration', ordinal))
  const misroute = {
    destination: wrongProcess ?? 'unknown',
    forMs: faults.scaleDuration(name, forMs),
  } as const
  network.links.misroute(from.name, to.name, misroute)
}

/** Picks two different processes. */
function pickPair(
  { seed, processes }: NemesisContext,
  stream: string,
  ordinal: number,
): [Process, Process] {
  const one = pick(processes, randomFor(seed, `${stream} target`, ordinal))
  const others = processes.filter((each) => each !== one)
  const other = pick(others, randomFor(seed, `${stream} source`, ordinal))
  assert(one !== undefined && other !== undefined, 'a link fault requires at least two processes')
  return [one, other]
}

function pick<T>(items: readonly T[], quantile: number): T | undefined {
  return items[Math.floor(quantile * items.length)]
}

/** Samples a log-uniform distribution, in which each order of magnitude is equally likely. */
function sampleLogUniform(
  { min, max }: { readonly min: number; readonly max: number },
  quantile: number,
): number {
  return min * (max / min) ** quantile
}
