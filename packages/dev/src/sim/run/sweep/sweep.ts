/**
 * Repeats each flow with one disturbance at a time, at every place at which something can go wrong (ADR 0131).
 *
 * PGlite is faster, so it runs everything except races. If PostgreSQL is installed, that runs the races, and has the
 * last word on every run that PGlite has failed or could not emulate.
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
  /** The line of the user's code, such as `src/jobs.ts:12`. */
  readonly line?: string | undefined
  readonly detail: string
  /** The requests, the rows and effects that differ, and how to allow the difference. */
  readonly evidence: readonly string[]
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
  readonly keepGoing?: boolean | undefined
  /** Only the flows whose names contain this are swept. */
  readonly flow?: string | undefined
  readonly replay?: string | undefined
  /** Once it has aborted, the sweepers may reject, and the finished runs are reported. */
  readonly signal?: AbortSignal | undefined
  /** Receives a line that says what the sweep is doing. */
  readonly onProgress?: (status: string) => void
}

const TOKEN = /^sweep\.([\da-f]{8})\.(faults|races)\.([\da-f]{8}|none)\.(pglite|postgres)$/

const SKIPPED = {
  allowed: '`allow` covers them',
  redundant: 'they are in the third or a later round of a loop',
}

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

class Sweep {
  readonly #sweepers: readonly [Sweeper, ...Sweeper[]]
  readonly #control: SweepControl
  #engines: Readonly<Record<Group, Engine>> = { faults: 'pglite', races: 'pglite' }
  #flows: readonly string[] = []
  readonly #findings: Finding[] = []
  readonly #reaches: Reach[] = []
  readonly #notes = new Set<string>()
  readonly #skipped: Record<string, number> = {}
  readonly #unjudged: Record<string, number> = {}
  readonly #counts = {
    repeat: { possible: 0, run: 0 },
    fault: { possible: 0, run: 0 },
    ending: { possible: 0, run: 0 },
    deploy: { possible: 0, run: 0 },
    race: { possible: 0, run: 0 },
    timeout: { possible: 0, run: 0 },
  }
  readonly #unchecked: string[] = []
  #isComplete = false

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
        fix: "Add `flows: { async 'its name'(app) { await app.fetch('/') } }` (docs/test/sweep.md).",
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
      : ['the sweep stopped before its end']
    return {
      flows: this.#flows.length,
      findings: this.#findings,
      disturbances: this.#counts,
      skipped: this.#skipped,
      unjudged: this.#unjudged,
      unchecked: [...new Set(this.#unchecked), ...rest],
      notes: [...new Set([...this.#reaches.flatMap(({ notes }) => notes), ...this.#notes])],
    }
  }

  async runAll(): Promise<void> {
    const broken = new Set<string>()
    for (const group of ['faults', 'races'] as const) {
      for (const flow of this.#flows.filter((each) => !broken.has(each))) {
        const { task, survey } = await this.#survey({ flow, group, engine: this.#engines[group] })
        if (survey.reach === undefined) broken.add(flow)
        else this.#reaches.push(survey.reach)
        this.#record(task, 'none', survey.verdict)
        await this.#runEach(task, survey.disturbances)
        if (this.#findings.length > 0 && this.#control.keepGoing !== true) return
      }
    }
    this.#isComplete = broken.size === 0
    if (this.#isComplete && Object.values(this.#counts).every(({ possible }) => possible === 0))
      this.#unchecked.push('no flow has changed anything')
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
    this.#reportProgress(task, 'playing it undisturbed')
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
    for (const { kind, skipped } of disturbances) {
      this.#counts[kind].possible += 1
      if (skipped !== undefined) increment(this.#skipped, SKIPPED[skipped])
    }
    const wanted = DISTURBANCE_KINDS.flatMap((kind) =>
      disturbances.filter((each) => each.kind === kind && !each.skipped),
    )
    const queue = wanted.entries()
    const done: (readonly [SweepTask, string, Verdict] | undefined)[] = []
    let end = wanted.length
    const work = async (sweeper: Sweeper): Promise<void> => {
      for (const [index, { id, kind }] of queue) {
        if (index >= end) return
        signal?.throwIfAborted()
        const [judged, verdict] = await this.#runOne(sweeper, task, id)
        done[index] = [judged, id, verdict]
        if (verdict.status === 'failed' && keepGoing !== true) end = Math.min(end, index + 1)
        this.#counts[kind].run += 1
        this.#reportProgress(
          task,
          `${done.filter(Boolean).length} of ${wanted.length} disturbances`,
        )
      }
    }
    try {
      for (const each of await Promise.allSettled(this.#sweepers.map(work)))
        if (each.status === 'rejected') throw each.reason
    } finally {
      for (const each of done.slice(0, end)) if (each !== undefined) this.#record(...each)
    }
  }

  async #runOne(
    sweeper: Sweeper,
    task: SweepTask,
    id: string,
  ): Promise<readonly [SweepTask, Verdict]> {
    const verdict = await sweeper.run(task, id)
    if (!this.#needsPostgres(task, verdict)) return [task, verdict]
    const confirming = { ...task, engine: 'postgres' } as const
    const confirmed = await sweeper.run(confirming, id).catch((error: unknown) => {
      // A finding must not be lost because the time has run out.
      if (this.#control.signal?.aborted !== true) throw error
      this.#record(task, id, verdict)
      throw error
    })
    // A place can be missing there, for example if two jobs run in another order. That refutes nothing.
    const isDecided = confirmed.status === 'passed' || confirmed.status === 'failed'
    return isDecided ? [confirming, confirmed] : [task, verdict]
  }

  #reportProgress({ flow, group }: SweepTask, detail: string): void {
    this.#control.onProgress?.(
      `${group} of flow ${this.#flows.indexOf(flow) + 1} of ${this.#flows.length}: ${detail}`,
    )
  }

  #needsPostgres({ engine }: SweepTask, { status }: Verdict): boolean {
    const isDoubtful = status === 'failed' || status === 'unreliable'
    return isDoubtful && engine === 'pglite' && this.#engines.races === 'postgres'
  }

  #record({ flow, group, engine }: SweepTask, id: string, verdict: Verdict): void {
    if (verdict.status === 'failed') {
      const { status: _, ...found } = verdict
      const isKnown = this.#findings.some(
        ({ detail, line }) => detail === found.detail && line === found.line,
      )
      if (!isKnown)
        this.#findings.push({
          flow,
          ...found,
          token: `sweep.${shortHash(flow)}.${group}.${id}.${engine}`,
        })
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
