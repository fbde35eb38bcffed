/**
 * Starts, kills and inspects the market example and its payment provider as real processes.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { eventually } from '../support/eventually.ts'
import { NODE_FLAGS } from '../support/node-options.ts'
import type { ListedCharge } from '../support/provider/charge-log.ts'
import { market } from '../../examples/market/system.ts'
import { marketIssuer } from '../support/market-tokens.ts'
import { freePorts } from '../support/free-ports.ts'
import { assertNoLeaksReported, assertOneEffectPerKey } from './leak-detector.ts'
import { checkEdgeLog } from './edge-monitor.ts'

const repository = fileURLToPath(new URL('../../', import.meta.url))
export const marketFolder: string = join(repository, 'examples/market')
/** The public port, and one for each service. */
export const MARKET_PORTS: number = 1 + market.services.length
export const cli: string = join(repository, 'src/cli/main.ts')
/** The Node flag that installs the edge monitor and the leak detector in a child process. */
export const instrumentFlag: string = `--import=${new URL('instrument.ts', import.meta.url).href}`
/** The fraction of requests that the provider rejects with `Retry-After`. */
const BUSY_RATE = 0.1
/** How long a process may take to shut down gracefully before it is killed, in ms. */
const STOP_MS_MAX = 70_000

/** Environment variables for a child process. `undefined` removes a variable. */
export type Environment = Readonly<Record<string, string | undefined>>

/** Starts a Node program that uses Holdfast's TypeScript sources. */
export function start(args: readonly string[], environment: Environment): ChildProcess {
  return spawn(process.execPath, [...NODE_FLAGS, ...args], {
    cwd: repository,
    env: { ...process.env, NODE_ENV: 'development', NO_COLOR: '1', ...environment },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
}

/**
 * Waits until all services in a process are ready. `getOutput` supplies the process's output for
 * failure messages.
 */
export async function waitUntilReady(
  origin: string,
  process: ChildProcess | undefined,
  getOutput: () => string = () => '',
): Promise<void> {
  const isRunning = (): boolean => process?.exitCode === null
  await eventually(async () => {
    const response = await fetch(`${origin}/readyz`).catch(() => undefined)
    await response?.body?.cancel()
    assert.ok(response?.ok === true || !isRunning(), `the process is not ready:\n${getOutput()}`)
  })
  assert.ok(isRunning(), `the process exited during startup:\n${getOutput()}`)
}

/**
 * A market with its own ports and directory, and a provider that keeps running when the market
 * restarts.
 */
export class Market {
  readonly origin: string
  readonly environment: Environment
  readonly directory: string
  readonly providerOrigin: string
  readonly #provider: ChildProcess
  readonly #leakReport: string
  readonly #edgeLog: string
  #process: ChildProcess | undefined
  #output = ''

  private constructor(
    directory: string,
    port: number,
    providerPort: number,
    overrides: Environment,
  ) {
    this.directory = directory
    this.#leakReport = join(directory, 'leaks.json')
    this.#edgeLog = join(directory, 'edges.jsonl')
    this.origin = `http://127.0.0.1:${port}`
    this.providerOrigin = `http://127.0.0.1:${providerPort}`
    this.environment = {
      PORT: String(port),
      HOLDFAST_DIR: directory,
      HOLDFAST_URL_PROVIDER: this.providerOrigin,
      DATABASE_URL: undefined,
      ...marketIssuer.environment,
      HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
      EDGE_LOG: this.#edgeLog,
      ...overrides,
    }
    this.#provider = start([join(import.meta.dirname, '../support/provider/main.ts')], {
      PORT: String(providerPort),
      PROVIDER_CHARGE_LOG: join(directory, 'charges.jsonl'),
      PROVIDER_BUSY_RATE: String(BUSY_RATE),
    })
  }

  /**
   * Creates the market's directory under `parent`, which defaults to the system's temporary folder.
   */
  static async open(overrides: Environment = {}, parent: string = tmpdir()): Promise<Market> {
    const directory = await mkdtemp(join(parent, 'holdfast-chaos-'))
    return new Market(directory, await freePorts(MARKET_PORTS), await freePorts(1), overrides)
  }

  /** Starts the process without waiting for it. */
  start(): void {
    const leakVariables = { LEAK_REPORT: this.#leakReport }
    const child = start([instrumentFlag, cli, 'dev', marketFolder, '--no-console', '--no-watch'], {
      ...this.environment,
      ...leakVariables,
    })
    const appendOutput = (chunk: Buffer): void => {
      this.#output = (this.#output + chunk.toString()).slice(-8_000)
    }
    child.stdout?.on('data', appendOutput)
    child.stderr?.on('data', appendOutput)
    this.#process = child
  }

  /** Waits until all services are ready. */
  async ready(): Promise<void> {
    await waitUntilReady(this.origin, this.#process, () => this.#output)
  }

  /** Kills the process with SIGKILL, so that it cannot clean up. */
  async kill(): Promise<void> {
    await this.#end('SIGKILL')
  }

  /**
   * Shuts down gracefully and returns the exit code. Asserts that there were no leaks, edge
   * violations or duplicate charges.
   */
  async stop(): Promise<number | null> {
    const limit = setTimeout(() => this.#process?.kill('SIGKILL'), STOP_MS_MAX)
    const code = await this.#end('SIGTERM')
    clearTimeout(limit)
    if (code === 0) assertNoLeaksReported(this.#leakReport)
    this.checkEdges()
    assertOneEffectPerKey((await this.charges()).filter(({ status }) => status === 'captured'))
    return code
  }

  /** Asserts that no edge had a violation, and returns the edges that were used. */
  checkEdges(): ReadonlySet<string> {
    return checkEdgeLog(this.#edgeLog)
  }

  /** Returns the market's most recent output. */
  output(): string {
    return this.#output
  }

  /** Returns the charges that the provider has recorded. */
  async charges(): Promise<readonly ListedCharge[]> {
    const response = await fetch(new URL('/charges', this.providerOrigin))
    return ((await response.json()) as { readonly charges: readonly ListedCharge[] }).charges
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
