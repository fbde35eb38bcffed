/** A temporary etcd cluster for tests. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fieldOf } from '../../src/extensions/leaders/etcd/client.ts'
import { requireServer } from '../../tools/test/servers.ts'
import { eventually } from './eventually.ts'
import { freePorts } from './free-ports.ts'

/** A running cluster. */
export interface EtcdCluster extends AsyncDisposable {
  readonly endpoints: readonly string[]
  /** Calls a method of the gateway on the first member. */
  call(method: string, body: object): Promise<unknown>
  /** Sends a signal to the member that leads the cluster. */
  signalLeader(signal: 'SIGKILL' | 'SIGSTOP'): Promise<void>
}

/** Starts a cluster, and resolves when every member serves linearizable reads. */
export async function startEtcd(size: number): Promise<EtcdCluster> {
  const program = requireServer('etcd-server')
  const directory = await mkdtemp(join(tmpdir(), 'holdfast-etcd-'))
  const port = await freePorts(2 * size)
  const endpoints = Array.from({ length: size }, (_, index) => `http://127.0.0.1:${port + index}`)
  const peerOf = (index: number): string => `http://127.0.0.1:${port + size + index}`
  const members = endpoints.map((endpoint, index) => {
    const flags = {
      name: `m${index}`,
      'data-dir': join(directory, `m${index}`),
      'listen-client-urls': endpoint,
      'advertise-client-urls': endpoint,
      'listen-peer-urls': peerOf(index),
      'initial-advertise-peer-urls': peerOf(index),
      'initial-cluster': endpoints.map((_, each) => `m${each}=${peerOf(each)}`).join(','),
      'bcrypt-cost': '4',
    }
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`)
    return spawn(program, args, { stdio: 'ignore' })
  })
  const killAll = (): void => {
    for (const member of members) member.kill('SIGKILL')
  }
  process.once('exit', killAll)
  await eventually(async () => {
    const reads = await Promise.all(
      endpoints.map((each) => post(each, 'kv/range', { key: 'AA==' })),
    )
    return reads.every((each) => fieldOf(each, 'header') !== undefined)
  }, 'etcd responds')
  return {
    endpoints,
    call: (method, body) => post(endpoints[0] ?? '', method, body),
    async signalLeader(signal) {
      await eventually(async () => {
        const states = await Promise.all(
          endpoints.map((each) => post(each, 'maintenance/status', {})),
        )
        const index = states.findIndex(
          (each) =>
            each !== undefined && fieldOf(each, 'leader') === fieldOf(each, 'header', 'member_id'),
        )
        return members[index]?.kill(signal) === true
      }, 'etcd has a leader')
    },
    async [Symbol.asyncDispose]() {
      process.off('exit', killAll)
      const exits = members.filter(isRunning).map((member) => once(member, 'exit'))
      killAll()
      await Promise.all(exits)
      await rm(directory, { recursive: true, force: true })
    },
  }
}

function isRunning({ exitCode, signalCode }: ChildProcess): boolean {
  return exitCode === null && signalCode === null
}

/** Returns `undefined` if the request fails. */
async function post(endpoint: string, method: string, body: object): Promise<unknown> {
  try {
    const request = {
      method: 'POST',
      body: JSON.stringify(body),
      signal: AbortSignal.timeout(10_000),
    }
    const response = await fetch(`${endpoint}/v3/${method}`, request)
    assert.equal(response.status, 200)
    return await response.json()
  } catch {
    return undefined
  }
}
