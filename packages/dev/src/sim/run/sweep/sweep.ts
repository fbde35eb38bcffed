/**
 * Repeats each flow with one disturbance at a time, at every place at which something can go wrong (ADR 0131).
 *
 * PGlite is faster, so it runs everything except races. If PostgreSQL is installed, that runs the races, and has the
 * last word on every new finding of PGlite, and on every run that PGlite could not emulate.
 *
 * Invariants:
 *   findings-ignore-process-count: The findings do not depend on the number of processes or on their speed, unless time
 *     runs out.
 */
import { HoldfastError } from 'holdfast/internal'
import { chooseEngine } from '../../database/lockstep/programs.ts'
import { shortHash } from '../../kernel/faults/fault.ts'
import { DISTURBANCE_KINDS, type DisturbanceKind } from './disturbances.ts'
import type { Group, Survey, Verdict } from './flow-sweep.ts'
import { listUnreached, type Reach } from './reach.ts'
import type { Engine, Sweeper, SweepTask } from './sweeper.ts'

/** A run whose result is wrong. */
export interface Finding {
  readonly flow: string
  /** The only thing that went wrong, such as `After POST /orders (request 1), the process crashes after …`. */
  readonly disturbance: string
  /** The first stack of the evidence, such as `src/bank.ts:3 in post, called from src/jobs.ts:12`. */
  readonly line?: string | undefined
  readonly detail: string
  /** The frames of the user's code, the requests, the rows and effects that differ, and how to allow that. */
  readonly evidence: readonly string[]
  /** The further disturbances whose results are wrong in the same way. */
  readonly others: readonly string[]
  /** The value for `holdfast replay`, or for the option `replay`, that repeats only this run. */
  readonly token: string
}

/** What a sweep has found, and what it has checked. */
export interface SweepResult {
  readonly flows: number
  readonly findings: readonly Finding[]
  /** How many disturbances of each kind the flows have, and how many of them were run. */
  readonly disturbances: Readonly<Record<DisturbanceKind, { possible: number; run: number }>>
  /** The number of disturbances that were left out on purpose, or that could not be judged, by the reason. */
  readonly skipped: Readonly<Record<string, number>>
  readonly unjudged: Readonly<Record<string, number>>
  /** The operations that never succeeded, the vendors that were never called, and whether the sweep ended early. */
  readonly unchecked: readonly string[]
  /** The tables and columns that are not compared. */
  readonly notes: readonly string[]
}

/** When to stop. */
export interface SweepControl {
  /** If false, the sweep ends with the first finding. @defaultValue true */
  readonly keepGoing?: boolean | undefined
  /** Only the flows whose names contain this are swept. */
  readonly flow?: string | undefined
  readonly replay?: string | undefined
  /** Once it has aborted, the sweepers may reject, and the finished runs are reported. */
  readonly signal?: AbortSignal | undefined
  readonly onProgress?: (progress: SweepProgress) => void
}

/** How far a sweep has come. */
export interface SweepProgress {
  /** The disturbances that have been run. */
  readonly done: number
  /** An estimate, until the disturbances of the last flow have been listed. */
  readonly total: number
  readonly findings: readonly Finding[]
  /** Such as `flow 2 of 3`. */
  readonly status: string
}

const TOKEN = /^sweep\.([\da-f]{8})\.(faults|races)\.([\da-f]{8}|none)\.(pglite|postgres)$/

const REDUNDANT = 'they are in the third or a later round of a loop'

const GROUPS = ['faults', 'races'] as const

/** True for the token of a finding. */
export function isSweepToken(text: string): boolean {
  return TOKEN.test(text)
}

/** Sweeps the flows in order. @throws HF_USAGE (effect none) if `replay` does not name a run of these flows. */
export async function runSweep(
  sweepers: readonly [Sweeper, ...Sweeper[]],
  control: SweepControl,
): Promise<SweepResult> {
  const sweep = new Sweep(sweepers, control)
  try {
    await sweep.load()
    await (control.replay === undefined ? sweep.runAll() : sweep.replay(control.replay))
  } catch (error) {
    if (control.signal?.aborted !== true) throw error
  }
  return sweep.result
}

interface Grouped {
  readonly finding: Finding & { readonly others: string[] }
  readonly symptoms: readonly string[]
}

class Sweep {
  readonly #sweepers: readonly [Sweeper, ...Sweeper[]]
  readonly #control: SweepControl
  #engines: Readonly<Record<Group, Engine>> = { faults: 'pglite', races: 'pglite' }
  #flows: readonly string[] = []
  readonly #findings: Grouped[] = []
  /** The number of disturbances to run, for each group of a flow that has been listed. */
  readonly #sizes: number[] = []
  readonly #reaches: Reach[] = []
  readonly #notes = new Set<string>()
  readonly #skipped: Record<string, number> = {}
  readonly #unjudged: Record<string, number> = {}
  readonly #counts = {
    repeat: { possible: 0, run: 0 },
    webhook: { possible: 0, run: 0 },
    fault: { possible: 0, run: 0 },
    abandon: { possible: 0, run: 0 },
    ending: { possible: 0, run: 0 },
    deploy: { possible: 0, run: 0 },
    race: { possible: 0, run: 0 },
    timeout: { possible: 0, run: 0 },
  }
  readonly #unchecked: string[] = []
  #isComplete = false
  #status = 'its start'

  constructor(sweepers: readonly [Sweeper, ...Sweeper[]], control: SweepControl) {
    this.#sweepers = sweepers
    this.#control = control
  }

  async load(): Promise<void> {
    const [described] = await Promise.all(this.#sweepers.map(async (each) => each.describe()))
    const { flows = [], database } = described ?? {}
    if (flows.length === 0)
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail: 'the scenario has no flow to sweep',
        fix: "Add `flows: { async 'its name'(app) { await app.fetch('/') } }` (docs/sweep/README.md).",
      })
    this.#flows = flows.filter((name) => name.includes(this.#control.flow ?? ''))
    if (this.#flows.length === 0)
      throw new HoldfastError('HF_USAGE', {
        detail: `no flow has '${this.#control.flow}' in its name`,
        fix: `Use a part of one of these: ${flows.join('; ')}.`,
      })
    this.#engines = { faults: database ?? 'pglite', races: database ?? chooseEngine() }
  }

  get result(): SweepResult {
    const rest = this.#isComplete
      ? listUnreached(this.#reaches)
      : [`the sweep stopped before its end, at ${this.#status}`]
    return {
      flows: this.#flows.length,
      findings: this.#findings.map(({ finding }) => finding),
      disturbances: this.#counts,
      skipped: this.#skipped,
      unjudged: this.#unjudged,
      unchecked: [...new Set(this.#unchecked), ...rest],
      notes: [...new Set([...this.#reaches.flatMap(({ notes }) => notes), ...this.#notes])],
    }
  }

  async runAll(): Promise<void> {
    for (const flow of this.#flows) {
      for (const group of GROUPS) {
        const { task, survey } = await this.#survey({ flow, group, engine: this.#engines[group] })
        this.#record(task, 'none', survey.verdict)
        await this.#runEach(task, survey.disturbances)
        if (this.#findings.length > 0 && this.#control.keepGoing === false) return
        if (survey.reach === undefined) {
          this.#unchecked.push(`the flow '${flow}' fails by itself, and was not disturbed`)
          break
        }
        this.#reaches.push(survey.reach)
      }
    }
    this.#isComplete = true
    if (
      this.#findings.length === 0 &&
      Object.values(this.#counts).every(({ possible }) => possible === 0)
    )
      this.#unchecked.push(
        'no flow has changed anything, so add a request that writes or calls a vendor',
      )
  }

  async replay(token: string): Promise<void> {
    const [, hash, group, id = '', engine] = TOKEN.exec(token) ?? []
    const flow = this.#flows.find((each) => shortHash(each) === hash)
    if (flow === undefined)
      throw new HoldfastError('HF_USAGE', {
        detail: `'${token}' does not name a run of any of these flows`,
        fix: 'Copy the token from a finding. It changes when its flow is renamed.',
      })
    // The pattern admits no other values.
    const task = { flow, group: group as Group, engine: engine as Engine }
    const { verdict, disturbances } = await this.#sweepers[0].survey(task)
    const wanted = disturbances.filter((each) => each.id === id)
    this.#record(task, 'none', verdict)
    await this.#runEach(task, wanted)
    if (wanted.length === 0 && id !== 'none')
      this.#unchecked.push('the flow no longer has this disturbance')
    this.#isComplete = true
  }

  /** Every process needs the undisturbed runs, so all of them survey at once. */
  async #survey(task: SweepTask): Promise<{ readonly task: SweepTask; readonly survey: Survey }> {
    const [first, ...others] = this.#sweepers
    this.#reportProgress(task)
    const [survey] = await Promise.all([
      first.survey(task),
      ...others.map(async (each) => each.survey(task)),
    ])
    return this.#needsPostgres(task, survey.verdict)
      ? this.#survey({ ...task, engine: 'postgres' })
      : { task, survey }
  }

  async #runEach(task: SweepTask, disturbances: Survey['disturbances']): Promise<void> {
    const { keepGoing, signal } = this.#control
    for (const { kind, isRedundant } of disturbances) {
      this.#counts[kind].possible += 1
      if (isRedundant === true) increment(this.#skipped, REDUNDANT)
    }
    const wanted = DISTURBANCE_KINDS.flatMap((kind) =>
      disturbances.filter((each) => each.kind === kind && each.isRedundant !== true),
    )
    this.#sizes.push(wanted.length)
    const queue = wanted.entries()
    const verdicts: (Verdict | undefined)[] = []
    let recorded = 0
    const isOver = (): boolean => keepGoing === false && this.#findings.length > 0
    // Verdicts are recorded in order (findings-ignore-process-count), by one process at a time.
    let isRecording = false
    const recordNext = async (sweeper: Sweeper): Promise<void> => {
      if (isRecording) return
      isRecording = true
      for (let verdict = verdicts[recorded]; verdict && !isOver(); verdict = verdicts[recorded]) {
        const id = wanted[recorded]?.id ?? ''
        const [judged, confirmed] = await this.#confirm(sweeper, task, id, verdict)
        this.#record(judged, id, confirmed)
        recorded += 1
      }
      isRecording = false
    }
    const work = async (sweeper: Sweeper): Promise<void> => {
      for (const [index, { id, kind }] of queue) {
        if (isOver()) return
        signal?.throwIfAborted()
        verdicts[index] = await sweeper.run(task, id)
        this.#counts[kind].run += 1
        await recordNext(sweeper)
        this.#reportProgress(task)
      }
    }
    const results = await Promise.allSettled(this.#sweepers.map(work))
    // A finding must not be lost because the time has run out before it was confirmed.
    for (const [index, { id }] of wanted.entries()) {
      const verdict = verdicts[index]
      if (index >= recorded && verdict !== undefined && !isOver()) this.#record(task, id, verdict)
    }
    for (const each of results) if (each.status === 'rejected') throw each.reason
  }

  async #confirm(
    sweeper: Sweeper,
    task: SweepTask,
    id: string,
    verdict: Verdict,
  ): Promise<readonly [SweepTask, Verdict]> {
    const isKnown = verdict.status === 'failed' && this.#findGroup(verdict.symptoms) !== undefined
    if (isKnown || !this.#needsPostgres(task, verdict)) return [task, verdict]
    const confirming = { ...task, engine: 'postgres' } as const
    const confirmed = await sweeper.run(confirming, id)
    // A place can be missing there, for example if two jobs run in another order. That refutes nothing.
    const isDecided = confirmed.status === 'passed' || confirmed.status === 'failed'
    return isDecided ? [confirming, confirmed] : [task, verdict]
  }

  #reportProgress({ flow }: SweepTask): void {
    this.#status = `flow ${this.#flows.indexOf(flow) + 1} of ${this.#flows.length}`
    const listed = this.#sizes.reduce((sum, size) => sum + size, 0)
    const share = this.#sizes.length / (this.#flows.length * GROUPS.length)
    this.#control.onProgress?.({
      done: Object.values(this.#counts).reduce((sum, { run }) => sum + run, 0),
      total: share === 0 ? 0 : Math.round(listed / share),
      findings: this.#findings.map(({ finding }) => finding),
      status: this.#status,
    })
  }

  #needsPostgres({ engine }: SweepTask, { status }: Verdict): boolean {
    const isDoubtful = status === 'failed' || status === 'unreliable'
    return isDoubtful && engine === 'pglite' && this.#engines.races === 'postgres'
  }

  #findGroup(symptoms: readonly string[]): Grouped | undefined {
    return this.#findings.find((group) => symptoms.every((each) => group.symptoms.includes(each)))
  }

  #record({ flow, group, engine }: SweepTask, id: string, verdict: Verdict): void {
    if (verdict.status === 'failed') {
      const { status: _, symptoms, ...found } = verdict
      const token = `sweep.${shortHash(flow)}.${group}.${id}.${engine}`
      const known = this.#findGroup(symptoms)?.finding
      if (known === undefined)
        this.#findings.push({ finding: { flow, ...found, others: [], token }, symptoms })
      else
        known.others.push(known.flow === flow ? found.disturbance : `${flow}: ${found.disturbance}`)
    } else if (verdict.status === 'passed') {
      for (const name of verdict.noise ?? [])
        this.#notes.add(
          `${name} differs between two undisturbed runs, so a difference in it was ignored`,
        )
    } else {
      increment(this.#unjudged, verdict.reason)
      if (verdict.status === 'unreliable') this.#unchecked.push(verdict.reason)
    }
  }
}

function increment(counts: Record<string, number>, name: string): void {
  counts[name] = (counts[name] ?? 0) + 1
}
