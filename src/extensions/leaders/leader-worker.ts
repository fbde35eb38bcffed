/**
 * Runs an election for each leader of a service, and the leader's rounds during each term.
 */
import type { ServiceContext } from '../../services/context/service-context.ts'
import {
  type BackgroundWorker,
  combineWorkers,
} from '../../core/runtime/background/background-worker.ts'
import { reportError } from '../../core/telemetry/report-error.ts'
import { Election, type Term } from './election.ts'
import { exponentialBackoffMs } from '../../core/base/async/exponential-backoff.ts'
import { pause } from '../../core/base/async/pause.ts'
import type { Leader } from './declarations/leader.ts'
import type { CallFactory } from '../../calls/client/client.ts'
import { type RoundDependencies, runRound } from './round.ts'

/** After this many failed rounds in a row, the term ends: the problem may be this instance's. */
const FAILURES_MAX = 5

/** The wait after a failed round, which doubles with each further failure. */
const BACKOFF_MS = 500

/** Creates the worker that runs these leaders. */
export function createLeaderWorker(
  serviceContext: ServiceContext,
  calls: CallFactory,
  leaders: readonly Leader[],
): BackgroundWorker {
  const workers = leaders.map((leader) => createWorker(serviceContext, calls, leader))
  return {
    ...combineWorkers(workers),
    verify: async () => void (await Promise.all(workers.map(async (each) => each.verify?.()))),
  }
}

function createWorker(
  serviceContext: ServiceContext,
  calls: CallFactory,
  leader: Leader,
): BackgroundWorker {
  const { service, system, world, database, externalLeases, onTelemetry } = serviceContext
  // Renewals must not wait for a connection behind the service's requests.
  const dedicated = database.openDedicated?.()
  const election = new Election({
    name: leader.name,
    world,
    database: dedicated ?? database,
    ttlMs: leader.ttlMs,
    externalLeases,
    scope: [system.name, service.name],
    work: (term) => runRounds({ serviceContext, calls, leader }, term),
    onChange: (name, change) => onTelemetry({ type: 'lease', service: service.name, name, change }),
    onError: (error) =>
      reportError(serviceContext, `${service.name}.election:${leader.name}`, error),
  })
  return {
    verify: () => election.verify(),
    start: () => election.start(),
    async stop() {
      await election.stop()
      await dedicated?.close()
    },
  }
}

async function runRounds(dependencies: RoundDependencies, term: Term): Promise<void> {
  const { world } = dependencies.serviceContext
  let failures = 0
  while (term.isHeld()) {
    const outcome = await runRound(dependencies, term)
    failures = outcome === 'committed' ? 0 : failures + 1
    if (outcome === 'fenced' || failures >= FAILURES_MAX) return
    const waitMs =
      failures === 0 ? dependencies.leader.everyMs : exponentialBackoffMs(BACKOFF_MS, failures - 1)
    if (!(await pause(world, waitMs, term.signal))) return
  }
}
