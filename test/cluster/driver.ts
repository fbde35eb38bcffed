/**
 * Runs the cluster test inside the namespaces that `main.ts` creates: starts the cluster and the
 * clients, injects faults step by step, and judges the history.
 *
 * After each step, every client and leader must make progress again. The driver waits for states and
 * asserts no speed, so a slow machine only makes the run longer.
 */
import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { eventually } from '../support/eventually.ts'
import { Judge, RECORDERS, type Violation } from './checks.ts'
import { Cluster } from './cluster.ts'
import { CombinedLoad } from './combined-load.ts'
import { CombinedOperator } from './combined-operator.ts'
import { type ActiveFault, FAULTS } from './faults.ts'
import { History } from './history.ts'
import { faultsMsMax, type Options } from './options.ts'
import { query } from './primary-monitor.ts'
import { Choices } from './random.ts'
import { OUTPUT_FILES, writeReport } from './report.ts'
import { isDone, scheduleSteps, type Step } from './schedule.ts'
import { becomesTrue, log, nowMs } from './wait.ts'
import { Workload } from './workload.ts'

const FAILOVER_MS_MAX = 75_000
const SETTLE_MS_MAX = 180_000

/** How long the faults of a failover stay if writes do not resume. */
const RESUME_MS_MAX = 40_000

/** A run: the cluster, its history and the checks that have failed. */
class Run {
  readonly history = new History()
  readonly violations: Violation[] = []
  readonly judge: Judge
  readonly #options: Options
  readonly #cluster: Cluster
  readonly #combined: CombinedLoad
  readonly #operator: CombinedOperator

  constructor(options: Options, cluster: Cluster) {
    this.#options = options
    this.#cluster = cluster
    this.#combined = new CombinedLoad(cluster, this.history)
    this.#operator = new CombinedOperator(cluster, this.#combined, options)
    this.judge = new Judge(cluster, this.history, this.#combined)
  }

  /** Runs until the schedule is done or a check fails. */
  async run(): Promise<void> {
    try {
      await this.#operator.moveWithoutFault()
      const workload = new Workload(this.#cluster, this.history, this.#options.seed)
      await this.#waitForProgress()
      await this.#injectFaults()
      workload.stop()
      if (this.violations.length > 0) return
      log('waiting until all work has finished')
      await eventually(() => workload.pending.size === 0, 'every request has a known outcome')
      await this.#combined.stop()
      await this.#settle()
    } catch (error) {
      const detail = error instanceof Error ? error.message : String(error)
      this.violations.push({ check: 'the cluster makes progress', detail })
    }
  }

  async #injectFaults(): Promise<void> {
    const startedMs = nowMs()
    let steps = 0
    for (const step of scheduleSteps(this.#options)) {
      await this.#runStep(step, new Choices(`${this.#options.seed} step ${steps}`))
      steps += 1
      await this.#checkRunning()
      if (this.violations.length > 0) return
      await this.#cluster.waitUntilHealthy()
      await this.#operator.finishWork()
      await this.#waitForProgress()
      const [{ failovers }, elapsedMs] = [this.#cluster, nowMs() - startedMs]
      const { missed } = this.#operator
      if (missed.length === 0 && isDone(this.#options, { steps, failovers, elapsedMs })) return
      if (elapsedMs > faultsMsMax(this.#options))
        throw new Error(
          `the time limit passed after ${failovers} failovers, of which none interrupted [${missed.join(', ')}]`,
        )
    }
  }

  async #runStep({ faults, expectsFailover, holdMs }: Step, choices: Choices): Promise<void> {
    const [cluster, { history }] = [this.#cluster, this]
    if (expectsFailover) await this.#operator.startWork()
    const before = cluster.failovers
    const active: { name: string; startedMs: number; fault: ActiveFault }[] = []
    for (const name of faults) {
      const startedMs = nowMs()
      const fault = await FAULTS[name]({ cluster, history, choices })
      active.push({ name, startedMs, fault })
      log(`${name} (${fault.hosts.map((host) => host.name).join(', ')})`)
    }
    if (expectsFailover && (await becomesTrue(() => cluster.failovers > before, FAILOVER_MS_MAX))) {
      // The faults stay, so that Holdfast has to recover while its old connections still hang.
      const affected = active.flatMap(({ fault }) => fault.hosts)
      const writers = [...cluster.front, ...cluster.bank].filter((each) => !affected.includes(each))
      const sinceMs = nowMs()
      await becomesTrue(() => this.#haveAppended(writers, sinceMs), RESUME_MS_MAX)
    }
    await pause(holdMs)
    for (const { name, startedMs, fault } of active) {
      fault.remove()
      const hosts = fault.hosts.map((host) => host.name)
      history.faults.push({ name, class: fault.class, hosts, startedMs, endedMs: nowMs() })
    }
    log('faults removed')
  }

  #haveAppended(hosts: readonly { readonly name: string }[], sinceMs: number): boolean {
    const appends = this.history.since('append', sinceMs).filter(({ outcome }) => outcome === 'ok')
    return hosts.every(({ name }) => appends.some(({ host }) => host === name))
  }

  async #waitForProgress(): Promise<void> {
    const sinceMs = nowMs()
    const { front, bank, monitor } = this.#cluster
    const waitForRow = async (service: string, from: string): Promise<void> => {
      let first: unknown
      await eventually(async () => {
        const [row] = await query(monitor.primary, service, `select count(*) from ${from}`)
        first ??= row?.['count']
        return row?.['count'] !== first
      }, `${service} has a new row in ${from}`)
    }
    const waitForAcknowledgment = (operation: 'transfer' | 'order' | 'restock'): Promise<void> =>
      eventually(
        () => this.history.since(operation, sinceMs).some(({ outcome }) => outcome === 'ok'),
        `another ${operation} is acknowledged`,
      )
    await Promise.all([
      this.#combined.waitForProgress(),
      eventually(() => this.#haveAppended([...front, ...bank], sinceMs), 'every instance writes'),
      ...(['transfer', 'order', 'restock'] as const).map(waitForAcknowledgment),
      ...RECORDERS.map((name) => waitForRow(name, 'line')),
      // A sale needs the whole checkout workflow, and then an event.
      waitForRow('ledger', `entries where kind = 'sale'`),
    ])
  }

  async #checkRunning(): Promise<void> {
    await eventually(async () => {
      const { failovers } = this.#cluster
      const violations = await this.judge.checkRunning()
      // A former primary lacks the writes that its successor has acknowledged.
      if (failovers !== this.#cluster.failovers) return false
      this.violations.push(...violations)
      return true
    }, 'the primary can be read')
  }

  async #settle(): Promise<void> {
    let violations: readonly Violation[] = [
      { check: 'the primary can be read', detail: 'it cannot' },
    ]
    const isSettled = async () => (violations = await this.judge.checkSettled()).length === 0
    await becomesTrue(isSettled, SETTLE_MS_MAX, 1_000)
    this.violations.push(...violations)
    await this.#checkRunning()
  }
}

async function main(options: Options): Promise<number> {
  const logs = join(options.out, 'logs')
  mkdirSync(logs, { recursive: true })
  for (const name of Object.values(OUTPUT_FILES)) rmSync(join(options.out, name), { force: true })
  log(`starting the cluster: ${options.replication} replication, seed ${options.seed}`)
  const cluster = new Cluster(options.replication, logs)
  await cluster.start()
  log('the cluster is healthy')
  const run = new Run(options, cluster)
  await run.run()
  const { history, violations, judge } = run
  const { promotions } = cluster.monitor
  writeReport({ options, history, promotions, violations, checks: [...judge.evaluated] })
  return violations.length === 0 ? 0 : 1
}

function exitWithError(error: unknown): never {
  console.error('The cluster test could not run.', error)
  process.exit(2)
}

process.on('uncaughtException', exitWithError)
process.stdin.on('end', () => process.exit(2)).resume()
process.exit(await main(JSON.parse(process.argv[2] ?? '')).catch(exitWithError))
