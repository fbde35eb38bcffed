/**
 * The faults. Each injects itself and returns the function that removes it.
 *
 * `FAILOVER_FAULTS` remove the primary. `APPLICATION_FAULTS` leave Patroni able to replace it, so
 * they can be combined with those. `INFRASTRUCTURE_FAULTS` affect standbys, etcd or the primary's clock.
 */
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { eventually } from '../support/eventually.ts'
import type { Cluster } from './cluster.ts'
import type { FaultRecord, History } from './history.ts'
import { DATA_DIRECTORY, type Host } from './host.ts'
import { requestSwitchover } from './patroni.ts'
import { query } from './primary-monitor.ts'
import type { Choices } from './random.ts'
import { becomesTrue, nowMs } from './wait.ts'

/** What a fault can use. */
export interface FaultContext {
  readonly cluster: Cluster
  readonly history: History
  readonly choices: Choices
}

/** A fault that is in effect. */
export interface ActiveFault {
  readonly class: FaultRecord['class']
  readonly hosts: readonly Host[]
  remove(): void
}

type Fault = (context: FaultContext) => ActiveFault | Promise<ActiveFault>

const FAILOVER_FAULTS = {
  // With asynchronous replication, the writes between the two steps are acknowledged and lost.
  'cut replication, then kill the primary': async ({ cluster, history }) => {
    const { primary } = cluster.monitor
    const cut = partition([primary], cluster.standbys)
    const cutMs = nowMs()
    await eventually(() => {
      const appends = history.since('append', cutMs)
      // With a quorum, nothing can be acknowledged now.
      const counted = appends.filter(
        (each) => each.outcome === 'ok' || cluster.replication === 'quorum',
      )
      return counted.length >= 16
    }, 'clients have written to the primary')
    const killed = await kill(primary)
    // The cut stays, because the kernel would still deliver what the killed server had sent.
    return { ...killed, remove: () => [cut, killed].forEach((each) => each.remove()) }
  },
  'kill the primary': ({ cluster }) => kill(cluster.monitor.primary),
  'pause the primary': ({ cluster }) => pause(cluster.monitor.primary),
  'isolate the primary': ({ cluster }) =>
    partition([cluster.monitor.primary], peersOfPrimary(cluster)),
  'isolate the primary, except from applications': ({ cluster }) =>
    partition([cluster.monitor.primary], [...cluster.standbys, ...cluster.etcd]),
  'drop what the primary sends': ({ cluster }) =>
    oneWayPartition([cluster.monitor.primary], peersOfPrimary(cluster)),
  'switch over': ({ cluster: { monitor } }) => {
    void requestSwitchover(monitor.primary)
    return { class: 'switchover', hosts: [monitor.primary], remove: () => undefined }
  },
} satisfies Record<string, Fault>

const APPLICATION_FAULTS = {
  'kill an application': (context) => kill(pickRunningApplication(context)),
  'kill the provider': ({ cluster }) => kill(cluster.provider),
  'pause an application': (context) => pause(pickRunningApplication(context)),
  'separate orders from payments': ({ cluster }) => partition(cluster.front, cluster.back),
  'drop the responses of payments': ({ cluster }) => oneWayPartition(cluster.back, cluster.front),
  'drop the responses of the provider': ({ cluster }) =>
    oneWayPartition([cluster.provider], [...cluster.front, ...cluster.back]),
  'drop the responses of the database to an application': ({ cluster, choices }) =>
    oneWayPartition(cluster.nodes, [choices.pick(cluster.applications)]),
  'separate an application from etcd': ({ cluster, choices }) =>
    partition([choices.pick(cluster.bank)], cluster.etcd),
  'skew the clock of an application': (context) => {
    const [host, { choices }] = [pickRunningApplication(context), context]
    const readClock = () => Number(readFileSync(join(host.directory, 'time'), 'utf8'))
    return skew(host, choices.pick([-1, 1]) * choices.between(10, 240), readClock)
  },
} satisfies Record<string, Fault>

const INFRASTRUCTURE_FAULTS = {
  'pause the leader with a database lease': ({ cluster }) => pauseLeader(cluster, 'market'),
  'pause the leader with an etcd lease': ({ cluster }) => pauseLeader(cluster, 'bank'),
  'separate the primary from both standbys': ({ cluster }) =>
    partition([cluster.monitor.primary], cluster.standbys),
  'kill a standby': ({ cluster, choices }) => kill(choices.pick(cluster.standbys)),
  'kill an etcd member': ({ cluster, choices }) => kill(choices.pick(cluster.etcd)),
  'pause an etcd member': ({ cluster, choices }) => pause(choices.pick(cluster.etcd)),
  'isolate an etcd member from the others': ({ cluster, choices }) => {
    const member = choices.pick(cluster.etcd)
    const others = cluster.etcd.filter((each) => each !== member)
    return partition([member], others)
  },
  // The offset exceeds the TTL of the leaders, so their leases expire early or late.
  'skew the clock of the primary': ({ cluster: { monitor }, choices }) => {
    const { primary } = monitor
    const readClock = async () =>
      Number((await query(primary, 'postgres', 'select now()'))[0]?.['now'])
    return skew(primary, choices.pick([-1, 1]) * choices.between(6, 20), readClock)
  },
} satisfies Record<string, Fault>

/** All faults, by name. */
export const FAULTS = { ...FAILOVER_FAULTS, ...APPLICATION_FAULTS, ...INFRASTRUCTURE_FAULTS }

/** The name of a fault. */
export type FaultName = keyof typeof FAULTS

const namesOf = (faults: Partial<typeof FAULTS>): readonly FaultName[] =>
  Object.keys(faults).filter((name): name is FaultName => name in FAULTS)

/** The names of the faults in each group. */
export const FAULT_NAMES = {
  failover: namesOf(FAILOVER_FAULTS),
  application: namesOf(APPLICATION_FAULTS),
  infrastructure: namesOf(INFRASTRUCTURE_FAULTS),
}

/** Leaves out a paused leader, which must resume later to attempt its stale write. */
function pickRunningApplication({ cluster, choices }: FaultContext): Host {
  return choices.pick(cluster.applications.filter(({ isPaused }) => !isPaused))
}

function peersOfPrimary({ standbys, etcd, applications }: Cluster): readonly Host[] {
  return [...standbys, ...etcd, ...applications]
}

async function kill(host: Host): Promise<ActiveFault> {
  await host.kill()
  return { class: 'kill -9', hosts: [host], remove: () => host.start() }
}

function pause(host: Host): ActiveFault {
  // The second pass stops the processes that were forked during the first.
  for (let pass = 0; pass < 2; pass += 1) host.signal('SIGSTOP')
  return { class: 'SIGSTOP', hosts: [host], remove: () => void host.signal('SIGCONT') }
}

function oneWayPartition(senders: readonly Host[], receivers: readonly Host[]): ActiveFault {
  const removals = receivers.map((receiver) => receiver.dropPacketsFrom(senders))
  const hosts = receivers.length === 1 ? receivers : senders
  return { class: 'one-way partition', hosts, remove: () => removals.forEach((each) => each()) }
}

function partition(hosts: readonly Host[], others: readonly Host[]): ActiveFault {
  const directions = [oneWayPartition(others, hosts), oneWayPartition(hosts, others)]
  return { class: 'partition', hosts, remove: () => directions.forEach((each) => each.remove()) }
}

async function skew(
  host: Host,
  seconds: number,
  readClock: () => number | Promise<number>,
): Promise<ActiveFault> {
  host.setClockOffset(seconds)
  await eventually(
    async () => Math.abs((await readClock()) - Date.now() - seconds * 1_000) < 3_000,
    `the clock of ${host.name} is off by ${seconds} s`,
  )
  return { class: 'clock skew', hosts: [host], remove: () => host.setClockOffset(0) }
}

/** Stops a leader just before its fence, until another instance has written as the leader. */
async function pauseLeader(cluster: Cluster, system: 'market' | 'bank'): Promise<ActiveFault> {
  const hosts = system === 'market' ? cluster.front : cluster.bank
  const file = join(DATA_DIRECTORY, `pause-${system}`)
  writeFileSync(file, '')
  await eventually(() => hosts.some(({ isPaused }) => isPaused), 'the leader has stopped')
  rmSync(file, { force: true })
  const paused = hosts.filter(({ isPaused }) => isPaused)
  // The stopped process may hold a lock that delays the takeover, so this is not required.
  await becomesTrue(async () => {
    const text = 'select instance from line order by place desc limit 1'
    const [last] = await query(cluster.monitor.primary, `${system}Recorder`, text)
    return paused.every(({ name }) => !String(last?.['instance']).startsWith(name))
  }, 30_000)
  const remove = () => paused.forEach((host) => host.signal('SIGCONT'))
  return { class: 'SIGSTOP', hosts: paused, remove }
}
