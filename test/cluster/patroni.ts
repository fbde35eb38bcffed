/** Three PostgreSQL nodes under Patroni, and the three etcd members that Patroni elects through. */
import { mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { requireServer } from '../../tools/test/servers.ts'
import type { Host } from './host.ts'
import type { Options } from './options.ts'
import { PATRONI, POSTGRES } from './programs.ts'
import { CERTIFICATE_FILE, KEY_FILE } from './database-tls.ts'

/** PostgreSQL refuses to run as root, so it gets a user namespace in which it is another user. */
const AS_ORDINARY_USER = ['unshare', '--map-user=65534', '--map-group=65534']

/** A node, as Patroni's `/cluster` lists it. */
export interface Member {
  readonly name: string
  readonly role: 'leader' | 'sync_standby' | 'replica'
}

/** The client URL of an etcd member. */
export function etcdUrl({ address }: Host): string {
  return `http://${address}:2379`
}

function peerUrl({ address }: Host): string {
  return `http://${address}:2380`
}

/** Starts one etcd member on each host. */
export function startEtcd(hosts: readonly Host[]): void {
  for (const host of hosts) {
    const flags = {
      name: host.name,
      'data-dir': join(host.directory, 'data'),
      'listen-client-urls': etcdUrl(host),
      'advertise-client-urls': etcdUrl(host),
      'listen-peer-urls': peerUrl(host),
      'initial-advertise-peer-urls': peerUrl(host),
      'initial-cluster': hosts.map((each) => `${each.name}=${peerUrl(each)}`).join(','),
      // Without this, a member that returns from a partition forces an election.
      'pre-vote': 'true',
    }
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`)
    host.start([requireServer('etcd-server'), ...args])
  }
}

/** Starts Patroni on each host. The first to reach etcd creates the database. */
export function startPatroni(
  hosts: readonly Host[],
  etcd: readonly Host[],
  replication: Options['replication'],
): void {
  for (const host of hosts) {
    const file = join(host.directory, 'patroni.yml')
    // JSON is valid YAML.
    writeFileSync(file, JSON.stringify(configuration(host, etcd, replication)))
    host.start([...AS_ORDINARY_USER, requireServer(PATRONI), file], { HOME: host.directory })
  }
}

/** Replaces a node with an empty one, which Patroni clones from the primary. */
export async function rebuildNode(host: Host): Promise<void> {
  await host.kill()
  rmSync(join(host.directory, 'data'), { recursive: true, force: true })
  host.start()
}

/** Lists the members, as one node sees them. */
export async function listMembers({ address }: Host): Promise<readonly Member[]> {
  const signal = AbortSignal.timeout(5_000)
  const response = await fetch(`http://${address}:8008/cluster`, { signal })
  const { members }: { members: readonly Member[] } = JSON.parse(await response.text())
  return members
}

/** Asks Patroni for a planned failover. It may refuse, so callers must wait for the new primary. */
export async function requestSwitchover(primary: Host): Promise<void> {
  await fetch(`http://${primary.address}:8008/switchover`, {
    method: 'POST',
    body: JSON.stringify({ leader: primary.name }),
    signal: AbortSignal.timeout(30_000),
  }).catch(() => undefined)
}

function configuration(host: Host, etcd: readonly Host[], replication: Options['replication']) {
  const superuser = { username: 'postgres' }
  return {
    scope: 'holdfast',
    name: host.name,
    restapi: { listen: `${host.address}:8008`, connect_address: `${host.address}:8008` },
    etcd3: { hosts: etcd.map(({ address }) => `${address}:2379`) },
    watchdog: { mode: 'off' },
    bootstrap: {
      initdb: [{ encoding: 'UTF8' }, { locale: 'C' }],
      dcs: {
        // The lowest values that Patroni allows, so that a run has many failovers.
        ttl: 20,
        loop_wait: 1,
        retry_timeout: 3,
        synchronous_mode: replication === 'quorum',
        synchronous_mode_strict: replication === 'quorum',
        maximum_lag_on_failover: 2 ** 30,
        // Otherwise Patroni drops the slots of a move between shards.
        ignore_slots: [{ type: 'logical', plugin: 'pgoutput' }],
        postgresql: {
          use_pg_rewind: true,
          use_slots: false,
          parameters: { max_connections: 300, wal_keep_size: '512MB', wal_level: 'logical' },
        },
      },
    },
    postgresql: {
      listen: `${host.address}:5432`,
      connect_address: `${host.address}:5432`,
      data_dir: join(host.directory, 'data'),
      bin_dir: createBinDirectory(host),
      authentication: { superuser, replication: superuser },
      pg_hba: ['hostssl all all all trust', 'hostssl replication all all trust'],
      basebackup: { checkpoint: 'fast' },
      remove_data_directory_on_rewind_failure: true,
      parameters: {
        unix_socket_directories: host.directory,
        ssl: 'on',
        ssl_cert_file: CERTIFICATE_FILE,
        ssl_key_file: KEY_FILE,
        shared_buffers: '32MB',
        wal_retrieve_retry_interval: '500ms',
      },
    },
  }
}

/** Links PostgreSQL's programs, and wraps the server so that it uses the host's clock. */
function createBinDirectory(host: Host): string {
  const postgres = requireServer(POSTGRES)
  const directory = join(host.directory, 'bin')
  mkdirSync(directory)
  for (const name of readdirSync(dirname(postgres)).filter((each) => each !== 'postgres'))
    symlinkSync(join(dirname(postgres), name), join(directory, name))
  const variables = Object.entries(host.clockEnvironment).map(([key, value]) => `${key}='${value}'`)
  const script = `#!/bin/sh\n${variables.join(' ')} exec '${postgres}' "$@"\n`
  writeFileSync(join(directory, 'postgres'), script, { mode: 0o755 })
  return directory
}
