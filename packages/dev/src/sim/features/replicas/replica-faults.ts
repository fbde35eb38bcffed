/**
 * Injects the outages of streaming replicas. As with the nemesis, the nth attempt of a kind depends
 * only on the seed and n, so shrinking can remove or shorten one without moving the others.
 */
import type { Faults } from '../../kernel/faults/fault.ts'
import { randomFor } from '../../kernel/prng.ts'
import type { Scheduler } from '../../kernel/scheduler.ts'
import type { Outage, StreamingReplica } from './streaming-replica.ts'

const OUTAGE_KINDS = ['lag', 'pause', 'disconnect', 'crash'] as const

/** Dividing this by a kind's probability gives the mean time between attempts on one replica. */
const BASE_INTERVAL_MS = 30

/** The longest outage exceeds common staleness bounds. */
const OUTAGE_MS = { min: 100, max: 20_000 }

/** The parts of a run that inject faults. */
export interface FaultContext {
  readonly seed: number
  readonly scheduler: Scheduler
  readonly faults: Faults
}

/** Injects outages until the current fault window ends. */
export function startReplicaFaults(context: FaultContext, replica: StreamingReplica): void {
  for (const kind of OUTAGE_KINDS)
    scheduleAttempt(context, replica, kind, context.faults.firstOrdinal)
}

function scheduleAttempt(
  context: FaultContext,
  replica: StreamingReplica,
  kind: Outage['kind'],
  ordinal: number,
): void {
  const { seed, scheduler, faults } = context
  const probability = faults.probability(`replica-${kind}`)
  if (probability === 0) return
  const name = `replica-${kind}:${replica.name}#${ordinal}`
  const random = (purpose: string): number => randomFor(seed, `${name} ${purpose}`)
  const run = (): void => {
    if (!faults.isActive || ordinal < faults.firstOrdinal) return
    if (!replica.hasOutage && faults.inject(name)) {
      const fullMs = OUTAGE_MS.min * (OUTAGE_MS.max / OUTAGE_MS.min) ** random('duration')
      const forMs = faults.scaleDuration(name, fullMs)
      const delayMs = (fullMs * random('delay')) / 2
      replica.start(kind === 'lag' ? { kind, forMs, delayMs } : { kind, forMs })
    }
    scheduleAttempt(context, replica, kind, ordinal + 1)
  }
  const afterUs = (-Math.log(1 - random('when')) * BASE_INTERVAL_MS * 1_000) / probability
  scheduler.at({ afterUs, label: `nemesis replica-${kind} ${replica.name}`, recurs: 'poll', run })
}
