/** A temporary Redis server for tests. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import {
  type RedisReply,
  RedisConnection,
  replyToString,
  type RedisArgument,
} from '../../src/extensions/redis/connection.ts'
import { requireServer } from '../../tools/test/servers.ts'
import { eventually } from './eventually.ts'
import { freePorts } from './free-ports.ts'

/** A server that syncs its append-only file before it responds. */
export class RedisServer {
  readonly #port: number
  readonly #directory: string
  readonly #extraArgs: readonly string[]
  #process: ChildProcess | undefined

  private constructor(port: number, directory: string, extraArgs: readonly string[]) {
    this.#port = port
    this.#directory = directory
    this.#extraArgs = extraArgs
  }

  /** Starts a server with additional command-line arguments. */
  static async start(extraArgs: readonly string[] = []): Promise<RedisServer> {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-redis-'))
    const server = new RedisServer(await freePorts(1), directory, extraArgs)
    await server.run()
    return server
  }

  get pid(): number {
    return this.#process?.pid ?? assert.fail('redis-server has not started')
  }

  get url(): string {
    return `redis://127.0.0.1:${this.#port}`
  }

  /** Starts the process, or restarts it after `kill`, and resolves when it responds. */
  async run(): Promise<void> {
    const locationArgs = [
      '--port',
      String(this.#port),
      '--bind',
      '127.0.0.1',
      '--dir',
      this.#directory,
    ]
    const persistenceArgs = ['--save', '', '--appendonly', 'yes', '--appendfsync', 'always']
    this.#process = spawn(
      requireServer('redis-server'),
      [...locationArgs, ...persistenceArgs, ...this.#extraArgs],
      {
        stdio: 'ignore',
      },
    )
    await eventually(async () => replyToString(await this.command('PING')) === 'PONG')
  }

  /** Runs one command on a new connection and returns the reply. */
  async command(...args: readonly RedisArgument[]): Promise<RedisReply> {
    const connection = new RedisConnection(new URL(this.url))
    try {
      return await connection.command(...args)
    } finally {
      connection.close()
    }
  }

  /** Records the commands of all clients. The returned function stops that, and returns one line for each. */
  async record(): Promise<() => Promise<readonly string[]>> {
    const monitor = connect(this.#port, '127.0.0.1')
    monitor.write('MONITOR\r\n')
    await once(monitor, 'readable')
    const output = text(monitor)
    return async () => {
      monitor.write('QUIT\r\n')
      return (await output).replaceAll('\\"', '"').split('\r\n')
    }
  }

  async kill(): Promise<void> {
    const running = this.#process
    if (running === undefined || running.exitCode !== null || running.signalCode !== null) return
    const exited = once(running, 'exit')
    running.kill('SIGKILL')
    await exited
  }

  async stop(): Promise<void> {
    await this.kill()
    await rm(this.#directory, { recursive: true, force: true })
  }
}
