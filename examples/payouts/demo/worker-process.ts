/** Starts the worker's process, and starts it again after a kill, as a process manager would. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'

const RESTART_MS = 3_000

export class WorkerProcess {
  state: 'starting' | 'running' | 'killed' = 'starting'
  readonly #env: NodeJS.ProcessEnv
  #child: ChildProcess | undefined

  constructor(vendorUrl: string) {
    // The visitor causes the failures and sees them in the console, so the terminal stays quiet.
    this.#env = { HOLDFAST_LOG_OUTPUT: 'none', ...process.env, VENDOR_URL: vendorUrl }
  }

  async start(): Promise<void> {
    this.state = 'starting'
    this.#child = fork(new URL('worker.ts', import.meta.url), { env: this.#env })
    // The worker has printed why it failed.
    this.#child.once('exit', (code) => code && process.exit(code))
    await once(this.#child, 'message')
    this.state = 'running'
  }

  /** Sends SIGKILL, so the worker has no chance to finish or to hand over its work. */
  async killAndRestart(): Promise<void> {
    if (this.state !== 'running') return
    this.state = 'killed'
    this.#child?.kill('SIGKILL')
    await sleep(RESTART_MS)
    await this.start()
  }

  async stop(): Promise<void> {
    if (!this.#child?.connected) return
    this.#child.disconnect()
    await once(this.#child, 'exit')
  }
}
