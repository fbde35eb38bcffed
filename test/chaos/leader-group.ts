/** Three real processes that compete for one lease, and the faults that a test applies to them. */
import assert from 'node:assert/strict'
import { type ChildProcess, fork } from 'node:child_process'
import { checkFencing } from '../../packages/dev/src/sim/database/fencing.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { NODE_FLAGS } from '../support/node-options.ts'
import { queryOnce } from '../support/postgres-cluster.ts'

interface Instance {
  readonly child: ChildProcess
  output: string
}

interface Line {
  readonly n: number
  readonly token: string
  readonly instance: string
}

/** The running instances of `leader-process.ts`. */
export class LeaderGroup implements Disposable {
  readonly #url: string
  readonly #environment: Readonly<Record<string, string>>
  readonly #instances = new Set<Instance>()

  private constructor(url: string, environment: Readonly<Record<string, string>>) {
    this.#url = url
    this.#environment = environment
  }

  static async start(environment: Readonly<Record<string, string>> = {}): Promise<LeaderGroup> {
    const group = new LeaderGroup(await freshPostgresUrl(), environment)
    await Promise.all([group.#add(), group.#add(), group.#add()])
    return group
  }

  /** Waits until a line is written, and returns the instance that wrote it. */
  async waitForProgress(): Promise<Instance> {
    const count = (await this.#lines()).length
    let writer: Instance | undefined
    await eventually(async () => {
      const last = (await this.#lines()).slice(count).at(-1)
      writer = [...this.#instances].find(({ child }) => String(child.pid) === last?.instance)
      return writer !== undefined
    }, 'a running instance writes a line')
    return writer ?? assert.fail()
  }

  /** Kills the leader with SIGKILL, starts a replacement, and waits for a successor. */
  async killLeader(): Promise<void> {
    const victim = await this.waitForProgress()
    this.#instances.delete(victim)
    victim.child.kill('SIGKILL')
    await Promise.all([this.#add(), this.waitForProgress()])
  }

  /** Stops the leader at a point until a successor has written. Returns its output after it resumes. */
  async pauseLeader(point: 'before the fence' | 'before the commit'): Promise<string> {
    await this.waitForProgress()
    for (const each of this.#instances) each.output = ''
    let victim: Instance | undefined
    await eventually(async () => {
      victim = [...this.#instances].find(({ output }) => output.includes('pausing'))
      if (victim !== undefined) return true
      for (const { child } of this.#instances) child.send(point)
      return false
    }, 'the leader pauses')
    const paused = victim ?? assert.fail()
    for (const { child } of this.#instances) child.send('nowhere')
    await eventually(async () => (await this.waitForProgress()) !== paused, 'a successor writes')
    paused.child.kill('SIGCONT')
    await eventually(() => /pausing.*leader:lines/s.test(paused.output), 'the stale round fails')
    return paused.output
  }

  /** Checks that no line is missing or repeated, and that no stale leader has written one. */
  async assertConsistent(termsMin: number): Promise<void> {
    await this.waitForProgress()
    const lines = await this.#lines()
    assert.deepEqual(
      lines.map(({ n }) => n),
      lines.map((_, index) => index + 1),
    )
    const history = lines.map(
      ({ token, instance }) =>
        ({ what: 'accepted', resource: 'line', holder: instance, token: BigInt(token) }) as const,
    )
    assert.deepEqual(checkFencing(history), [])
    assert.ok(new Set(lines.map(({ token }) => token)).size >= termsMin)
  }

  [Symbol.dispose](): void {
    for (const { child } of this.#instances) child.kill('SIGKILL')
  }

  async #add(): Promise<void> {
    const child = fork(new URL('./leader-process.ts', import.meta.url), {
      execArgv: [...NODE_FLAGS],
      env: { ...process.env, PORT: '0', DATABASE_URL_LEDGER: this.#url, ...this.#environment },
      stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
    })
    const instance = { child, output: '' }
    child.stdout?.on('data', (chunk: Buffer) => (instance.output += chunk.toString()))
    this.#instances.add(instance)
    await eventually(() => instance.output.includes('ready'), 'an instance is ready')
  }

  /** Rounds hold one row lock until they commit, so `place` follows the commit order. */
  async #lines(): Promise<readonly Line[]> {
    return queryOnce<Line>(this.#url, 'select n, token, instance from line order by place')
  }
}
