/**
 * Starts a shard move or a rebuild of a projection before each failover, and recovers from it as the
 * guides tell an operator to.
 *
 * Work counts as interrupted only if the new primary has it unfinished, before any application can
 * reach that node. A run does not pass until failovers have interrupted each kind of work.
 */
import { appendFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { operate } from '../combined/clients.ts'
import { eventually } from '../support/eventually.ts'
import { type Cluster, COMBINED_DATABASES } from './cluster.ts'
import type { CombinedLoad } from './combined-load.ts'
import type { Host } from './host.ts'
import type { Options } from './options.ts'
import { connect, query } from './primary-monitor.ts'
import { Choices } from './random.ts'
import { becomesTrue, log } from './wait.ts'

const KINDS = ['move', 'rebuild', 'job', 'replica'] as const

const REBUILD_COMMAND = ['projections', 'rebuild', 'balances@2', '--yes']
const BUCKETS = '0-11'

/** The methods of moves, and the steps in which a failover hits them. */
const MOVES = [
  ['logical', 'copy'],
  ['logical', 'verify'],
  ['logical', 'cut-over'],
  ['logical', 'clean-up'],
  ['held', 'cut-over'],
  ['held', 'clean-up'],
] as const

const UNFINISHED_MOVES = `hf.move where status in ('running', 'reverting')`
const REBUILDS = `hf.projection where state <> 'live'`

export class CombinedOperator {
  readonly #cluster: Cluster
  readonly #load: CombinedLoad
  readonly #logFile: string
  readonly #moves: Generator<(typeof MOVES)[number], never>
  /** The number of reads that each standby had served before the current step. */
  readonly #readsBefore = new Map<Host, number>()
  #isCommandRunning = false
  #count = 0

  constructor(cluster: Cluster, load: CombinedLoad, { seed, out }: Options) {
    this.#cluster = cluster
    this.#load = load
    this.#moves = new Choices(`${seed} moves`).cycle(MOVES)
    this.#logFile = join(out, 'logs', 'operator.log')
    writeFileSync(this.#logFile, '')
    cluster.monitor.onPromotion = (node) => this.#findInterrupted(node)
  }

  /** The kinds of work that no failover has interrupted yet. */
  get missed(): readonly string[] {
    const seen = this.#cluster.monitor.promotions.flatMap(({ interrupted }) => interrupted)
    return KINDS.filter((kind) => !seen.some((each) => each.startsWith(kind)))
  }

  /** Completes one move without a fault. Otherwise a run could pass although every move is reverted. */
  async moveWithoutFault(): Promise<void> {
    await operate(this.#load, ...(await this.#moveCommand('logical')))
  }

  /** Returns at the moment for the fault. Holdfast does not allow a rebuild during a move. */
  async startWork(): Promise<void> {
    await this.#waitForReplicaReads()
    this.#count += 1
    if (this.#count % 3 === 2 || this.missed[0] === 'rebuild') {
      await this.#startUntil(REBUILD_COMMAND, REBUILDS)
      return
    }
    const [method, step] = this.#moves.next().value
    await this.#startUntil(
      await this.#moveCommand(method),
      `${UNFINISHED_MOVES} and step = '${step}'`,
    )
  }

  /** Resumes an interrupted move, and waits until all projections are live. */
  async finishWork(): Promise<void> {
    await eventually(() => !this.#isCommandRunning, "the operator's command has ended")
    await eventually(async () => {
      const [move] = await this.#readDirectory(`select id from ${UNFINISHED_MOVES}`)
      if (move !== undefined) await this.#run(['shards', 'resume', String(move['id'])])
      return move === undefined
    }, 'no move is unfinished')
    await eventually(() => this.#dropSlotsOfStandbys(), 'the standbys have no slots')
    await eventually(async () => {
      const rows = await this.#load.read('wallets', `select state from ${REBUILDS}`)
      // Instances continue a build by themselves, but only the command clears the old rows.
      if (rows.some(({ state }) => state === 'clearing')) await this.#run(REBUILD_COMMAND)
      return rows.length === 0
    }, 'all projections are live')
  }

  /** A former primary keeps its slots unless it was rewound, and the mover can no longer reach it. */
  async #dropSlotsOfStandbys(): Promise<true> {
    const text =
      'select slot_name, pg_drop_replication_slot(slot_name) from pg_replication_slots where pg_is_in_recovery()'
    for (const node of this.#cluster.standbys)
      for (const row of await query(node, 'postgres', text))
        log(`dropped the slot ${String(row['slot_name'])} on ${node.name}`)
    return true
  }

  async #moveCommand(method: string): Promise<string[]> {
    const [last] = await this.#readDirectory(
      `select source from hf.move where status = 'completed' order by started_at desc limit 1`,
    )
    const target = last?.['source'] === 'a' ? 'a' : 'b'
    return `shards move ${BUCKETS} --to ${target} --method ${method} --batch-size 16 --max-pause 15s`.split(
      ' ',
    )
  }

  /** Starts a command, and waits until it has ended or the first shard has one of the rows. */
  async #startUntil(args: readonly string[], rows: string): Promise<void> {
    const client = await connect(this.#cluster.monitor.primary, COMBINED_DATABASES.WALLETS, 20_000)
    void this.#run(args)
    const isReached = async () =>
      !this.#isCommandRunning || (await client.query(`select from ${rows}`)).rows.length > 0
    await becomesTrue(isReached, 120_000, 20)
    void client.end()
  }

  /** A command may fail, because faults interrupt it. */
  async #run(args: readonly string[]): Promise<void> {
    const command = `holdfast ${args.join(' ')}`
    log(command)
    this.#isCommandRunning = true
    const output = await operate(this.#load, ...args).catch(String)
    this.#isCommandRunning = false
    appendFileSync(this.#logFile, `${new Date().toISOString()} ${command}\n${output}\n`)
  }

  async #waitForReplicaReads(): Promise<void> {
    const { standbys } = this.#cluster
    this.#readsBefore.clear()
    for (const node of standbys) this.#readsBefore.set(node, await this.#countReads(node))
    await eventually(
      async () =>
        (await Promise.all(standbys.map((node) => this.#hasServedReads(node)))).includes(true),
      'a replica serves reads',
    )
  }

  async #hasServedReads(node: Host): Promise<boolean> {
    return (await this.#countReads(node)) > (this.#readsBefore.get(node) ?? Infinity)
  }

  /** Statistics are not replicated, so these are the node's own scans. */
  async #countReads(node: Host): Promise<number> {
    const text = `select sum(seq_scan + idx_scan) as scans from pg_stat_user_tables where relname in ('note', 'stream_event')`
    return Number((await this.#load.read('ledger', text, node))[0]?.['scans'])
  }

  async #findInterrupted(node: Host): Promise<readonly string[]> {
    const text = `select format('move (%s %s)', method, step) as work from ${UNFINISHED_MOVES}
      union select format('rebuild (%s)', state) from ${REBUILDS} union select 'job' from hf.job where status = 'running'`
    const [rows, wasReplica] = await Promise.all([
      this.#load.read('wallets', text, node),
      this.#hasServedReads(node),
    ])
    return [...new Set(rows.map(({ work }) => String(work))), ...(wasReplica ? ['replica'] : [])]
  }

  #readDirectory(text: string) {
    return query(this.#cluster.monitor.primary, COMBINED_DATABASES.WALLETS, text)
  }
}
