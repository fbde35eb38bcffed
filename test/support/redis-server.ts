/** A temporary Redis server for tests. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import {
  type Answer,
  RedisConnection,
  textOf,
  type Word,
} from '../../packages/holdfast/src/adapters/redis/connection.ts'
import { requireServer } from '../../tools/test/servers.ts'
import { freePorts } from './free-ports.ts'

/** One server, whose log is flushed before it answers. */
export class RedisServer {
  readonly #port: number
  readonly #directory: string
  readonly #more: readonly string[]
  #process: ChildProcess | undefined

  private constructor(port: number, directory: string, more: readonly string[]) {
    this.#port = port
    this.#directory = directory
    this.#more = more
  }

  /** Starts one; `more` are further settings. */
  static async start(more: readonly string[] = []): Promise<RedisServer> {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-redis-'))
    const server = new RedisServer(await freePorts(1), directory, more)
    await server.run()
    return server
  }

  get url(): string {
    return `redis://127.0.0.1:${this.#port}`
  }

  /** Starts it, again after a kill, and resolves when it answers. */
  async run(): Promise<void> {
    const place = ['--port', String(this.#port), '--bind', '127.0.0.1', '--dir', this.#directory]
    const kept = ['--save', '', '--appendonly', 'yes', '--appendfsync', 'always']
    this.#process = spawn(requireServer('redis-server'), [...place, ...kept, ...this.#more], {
      stdio: 'ignore',
    })
    for (let tries = 0; tries < 200; tries += 1) {
      // oxlint-disable no-await-in-loop -- until it answers.
      const answer = await this.ask('PING').catch(() => undefined)
      if (textOf(answer) === 'PONG') return
      await pause(50)
      // oxlint-enable no-await-in-loop
    }
    assert.fail('redis-server does not answer')
  }

  /** The answer to one command, over a connection of its own. */
  async ask(...words: readonly Word[]): Promise<Answer> {
    const connection = new RedisConnection(new URL(this.url))
    try {
      return await connection.command(...words)
    } finally {
      connection.close()
    }
  }

  async kill(): Promise<void> {
    const running = this.#process
    if (running === undefined || running.exitCode !== null || running.signalCode !== null) return
    const ended = once(running, 'exit')
    running.kill('SIGKILL')
    await ended
  }

  async stop(): Promise<void> {
    await this.kill()
    await rm(this.#directory, { recursive: true, force: true })
  }
}
