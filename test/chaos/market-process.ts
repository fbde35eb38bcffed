/**
 * The market as a real process, and its payment provider as another: started, killed, looked into.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../support/free-ports.ts'
import { nothingLeftBy, onceForEachKey } from './left-behind.ts'
import { nothingBroken } from './watched-arrows.ts'

const repository = fileURLToPath(new URL('../../', import.meta.url))
export const marketFolder: string = join(repository, 'examples/market')
const cli = join(repository, 'packages/holdfast/src/cli/main.ts')
/** Loads what says which rules the arrows of a process broke, and at its end what it left behind. */
export const watching: string = `--import=${new URL('watched.ts', import.meta.url).href}`
/** How often the provider has no time and says when it will: `Retry-After`. */
const BUSY_SHARE = 0.1
/** Ten in a second: a machine that others use, too, takes minutes to make four databases. */
const READY_TRIES_MAX = 1_800
/** A process that was asked to stop and is kept alive by something is ended after so long, in ms. */
const STOP_MS_MAX = 70_000

/** Environment of a child: variables to set, or to remove. */
export type Environment = Readonly<Record<string, string | undefined>>

/** Everything that a finished command printed, and how it ended. */
export interface Finished {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

/** Runs the command line to its end. Killed after a minute. */
export async function holdfast(
  args: readonly string[],
  environment: Environment = {},
): Promise<Finished> {
  const child = start([cli, ...args], environment)
  const output = { stdout: '', stderr: '' }
  child.stdout?.on('data', (chunk: Buffer) => (output.stdout += chunk.toString()))
  child.stderr?.on('data', (chunk: Buffer) => (output.stderr += chunk.toString()))
  const limit = setTimeout(() => child.kill('SIGKILL'), 60_000)
  const [code] = (await once(child, 'close')) as [number | null]
  clearTimeout(limit)
  return { code, ...output }
}

/** Starts a Node program from the sources. */
export function start(args: readonly string[], environment: Environment): ChildProcess {
  return spawn(process.execPath, ['--conditions=holdfast-src', ...args], {
    cwd: repository,
    env: { ...process.env, NO_COLOR: '1', ...environment },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
}

/** Waits until all services of a process can write. `told` is what it printed, for whoever wants to know why not. */
export async function whenReady(
  origin: string,
  process: ChildProcess | undefined,
  told: () => string = () => '',
): Promise<void> {
  for (let tries = 0; tries < READY_TRIES_MAX; tries += 1) {
    // oxlint-disable-next-line no-await-in-loop -- asked until it is ready.
    const response = await fetch(`${origin}/readyz`).catch(() => undefined)
    // oxlint-disable-next-line no-await-in-loop -- as above.
    await response?.body?.cancel()
    if (response?.ok) return
    assert.equal(process?.exitCode, null, `it ended while starting:\n${told()}`)
    // oxlint-disable-next-line no-await-in-loop -- as above.
    await pause(100)
  }
  assert.fail(`it was not ready in time:\n${told()}`)
}

/** A market on its own ports and in its own directory, with a provider that outlives it. */
export class Market {
  readonly origin: string
  readonly environment: Environment
  readonly directory: string
  readonly #providerOrigin: string
  readonly #provider: ChildProcess
  readonly #leftBehind: string
  readonly #arrows: string
  #process: ChildProcess | undefined
  #output = ''

  private constructor(directory: string, port: number, providerPort: number, more: Environment) {
    this.directory = directory
    this.#leftBehind = join(directory, 'left-behind.json')
    this.#arrows = join(directory, 'arrows.jsonl')
    this.origin = `http://127.0.0.1:${port}`
    this.#providerOrigin = `http://127.0.0.1:${providerPort}`
    this.environment = {
      PORT: String(port),
      HOLDFAST_DIR: directory,
      HOLDFAST_URL_PROVIDER: this.#providerOrigin,
      DATABASE_URL: undefined,
      ARROWS: this.#arrows,
      ...more,
    }
    this.#provider = start([join(marketFolder, 'provider/main.ts')], {
      PORT: String(providerPort),
      PROVIDER_BOOKS: join(directory, 'charges.jsonl'),
      PROVIDER_BUSY_SHARE: String(BUSY_SHARE),
    })
  }

  /** `parent`: where its directory is made, the system's temporary folder if nothing is said. */
  static async open(more: Environment = {}, parent: string = tmpdir()): Promise<Market> {
    const directory = await mkdtemp(join(parent, 'holdfast-chaos-'))
    return new Market(directory, await freePorts(5), await freePorts(1), more)
  }

  /** Starts the process without waiting for it. */
  start(): void {
    const left = { LEFT_BEHIND: this.#leftBehind }
    const child = start([watching, cli, 'dev', marketFolder], { ...this.environment, ...left })
    const keep = (chunk: Buffer): void => {
      this.#output = (this.#output + chunk.toString()).slice(-8_000)
    }
    child.stdout?.on('data', keep)
    child.stderr?.on('data', keep)
    this.#process = child
  }

  /** Waits until all services can write. */
  async ready(): Promise<void> {
    await whenReady(this.origin, this.#process, () => this.#output)
  }

  /** `kill -9`: the process gets no chance to do anything. */
  async kill(): Promise<void> {
    await this.#end('SIGKILL')
  }

  /** Ctrl-C: drains, ends by itself and leaves nothing behind. No arrow broke a rule. The exit code. */
  async stop(): Promise<number | null> {
    const limit = setTimeout(() => this.#process?.kill('SIGKILL'), STOP_MS_MAX)
    const code = await this.#end('SIGTERM')
    clearTimeout(limit)
    if (code === 0) nothingLeftBy(this.#leftBehind)
    this.arrows()
    onceForEachKey((await this.charges()).filter(({ status }) => status === 'charged'))
    return code
  }

  /** The arrows between processes that were used, and watched. */
  arrows(): ReadonlySet<string> {
    return nothingBroken(this.#arrows)
  }

  /** What the market printed last. */
  output(): string {
    return this.#output
  }

  async get(path: string): Promise<Record<string, unknown>> {
    const response = await fetch(new URL(path, this.origin))
    return (await response.json()) as Record<string, unknown>
  }

  /** The provider's books. */
  async charges(): Promise<readonly Charge[]> {
    const response = await fetch(new URL('/charges', this.#providerOrigin))
    return ((await response.json()) as { readonly charges: readonly Charge[] }).charges
  }

  async close(): Promise<void> {
    if (this.#process?.exitCode === null) await this.#end('SIGKILL')
    this.#provider.kill('SIGKILL')
    await rm(this.directory, { recursive: true, force: true })
  }

  async #end(signal: NodeJS.Signals): Promise<number | null> {
    const child = this.#process
    if (child === undefined || child.exitCode !== null || child.signalCode !== null)
      return child?.exitCode ?? null
    const closed = once(child, 'exit')
    child.kill(signal)
    await closed
    return child.exitCode
  }
}

/** One line of the provider's books. */
export interface Charge {
  readonly key: string
  readonly orderId: string
  readonly cents: number
  readonly status: 'charged' | 'declined'
  readonly requests: number
}
