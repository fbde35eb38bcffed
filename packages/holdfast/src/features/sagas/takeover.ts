/**
 * Finds a saga's position among the steps of another release. It does no I/O.
 *
 * A finished step does not show the position, because the release may have moved it. In each
 * sequence, the position is the step that the saga started last. If the release has put a step that
 * is still due before that one, it is the last started step before the due one.
 *
 * Invariants:
 *   A1. An added step is skipped only if it precedes the position. The pivot never does, because a
 *       started step cannot change its side of the pivot (V1 in `releases.ts`).
 *   A2. A step that was skipped, and now follows the position, is reached again.
 *   A3. A step that lies ahead in either release, and that the new one may have, is not left out.
 *       If it would be, the release cannot continue the saga.
 */
import { childrenOf, flattenSteps, type SagaStep } from '../../model/index.ts'
import { cycleSuffix, type Progress, type StepRecord } from './progress.ts'

/** The signature of each step, by name, such as `call stock.reserve in 'lines' (before-pivot)`. */
export type Signatures = Readonly<Record<string, string>>

/** The progress with which a release continues a saga, or the reason why it cannot. */
export type Takeover =
  | { readonly problem: string }
  | { readonly problem?: undefined; readonly progress: Progress }

/** The steps of the release that last ran a saga, and of the one that takes it over. */
export interface StepChange {
  readonly stored: Signatures
  readonly current: Signatures
  readonly steps: readonly SagaStep[]
}

/** Adapts a saga's progress to changed steps. The steps that it has started must be unchanged. */
export function adaptProgress(progress: Progress, change: StepChange): Takeover {
  return progress.failure === undefined ? new Adapter(progress, change).adapt() : { progress }
}

const parentOf = (signature = ''): string | undefined => / in '(.+)' /.exec(signature)?.[1]
const actionOf = (signature = ''): string => signature.replace(/ (in '|\().*/, '')
const namesIn = (steps: readonly SagaStep[]): string[] =>
  flattenSteps(steps).map(({ name }) => name)

class Adapter {
  readonly #progress: Progress
  readonly #stored: ReadonlyMap<string, string>
  readonly #current: ReadonlyMap<string, string>
  readonly #steps: readonly SagaStep[]
  readonly #records: Map<string, StepRecord>
  /** The steps that lay ahead of the saga, and that the release has removed, moved or changed. */
  readonly #changed: readonly string[]
  /** The steps that will not get another turn, except in a later iteration. */
  readonly #passed = new Set<string>()
  #problem: string | undefined

  constructor(progress: Progress, { stored, current, steps }: StepChange) {
    this.#progress = progress
    this.#stored = new Map(Object.entries(stored))
    this.#current = new Map(Object.entries(current))
    this.#steps = steps
    this.#records = new Map(progress.steps.map((record) => [record.path, record]))
    this.#changed = Object.keys(stored).filter((name) => {
      const suffix = stored[name] === current[name] ? undefined : this.#findOpenSuffix(name)
      return suffix !== undefined && !this.#records.has(name + suffix)
    })
  }

  adapt(): Takeover {
    this.#adaptSequence(this.#steps, cycleSuffix(this.#progress))
    for (const name of this.#changed)
      this.#problem ??= this.#current.has(name) ? this.#checkMoved(name) : this.#checkRemoved(name)
    if (this.#problem !== undefined) return { problem: this.#problem }
    return { progress: { ...this.#progress, steps: [...this.#records.values()] } }
  }

  /** Returns the current loop indexes of a stored step, unless a step around it has ended. */
  #findOpenSuffix(name: string): string | undefined {
    const parent = parentOf(this.#stored.get(name))
    if (parent === undefined) return cycleSuffix(this.#progress)
    const suffix = this.#findOpenSuffix(parent)
    if (suffix === undefined) return undefined
    const { status = 'running', iterations = 0 } = this.#records.get(parent + suffix) ?? {}
    if (status !== 'running') return undefined
    const isLoop = ['each', 'repeat'].includes(actionOf(this.#stored.get(parent)))
    return isLoop ? `${suffix}[${iterations}]` : suffix
  }

  #adaptSequence(steps: readonly SagaStep[], suffix: string): void {
    const position = this.#findPosition(steps, suffix)
    for (const [index, step] of steps.entries()) {
      const { name } = step
      const path = name + suffix
      const record = this.#records.get(path)
      if (record === undefined || record.status === 'skipped') {
        if (index > position) {
          this.#reopen(step, suffix)
          continue
        }
        const startedAtMs = this.#progress.steps.at(-1)?.startedAtMs ?? 0
        const note = 'Added after the saga had passed it'
        this.#records.set(path, record ?? { path, name, status: 'skipped', startedAtMs, note })
      }
      if (record?.status === 'done' && index > position) this.#problem ??= this.#checkDone(step)
      if (record?.status !== 'running') for (const each of namesIn([step])) this.#passed.add(each)
      else if ('branches' in step)
        for (const each of step.branches) this.#adaptSequence(each, suffix)
      else if ('steps' in step)
        this.#adaptSequence(step.steps, `${suffix}[${record.iterations ?? 0}]`)
    }
  }

  /** Returns the index of the position, or -1 if the saga has passed none of the steps. */
  #findPosition(steps: readonly SagaStep[], suffix: string): number {
    const started = this.#progress.steps.filter(({ status }) => status !== 'skipped')
    const latest = started.findLast(({ path }) => steps.some(({ name }) => name + suffix === path))
    let position = -1
    for (const [index, step] of steps.entries()) {
      const record = this.#records.get(step.name + suffix)
      if (record !== undefined && record.status !== 'skipped') position = index
      if (latest === undefined || record === latest || this.#isDue(step, record)) break
    }
    return position
  }

  /** True if the step is running, or if it or a step inside it lay ahead of the saga. */
  #isDue(step: SagaStep, record: StepRecord | undefined): boolean {
    const isUnchanged = this.#stored.get(step.name) === this.#current.get(step.name)
    if (record === undefined ? isUnchanged : record.status === 'running') return true
    return namesIn([step]).some((name) => this.#changed.includes(name))
  }

  /** Forgets that a step, or one that was moved into it, has been skipped (A2). */
  #reopen(step: SagaStep, suffix: string): void {
    for (const name of namesIn([step])) {
      if (this.#records.get(name + suffix)?.status === 'skipped')
        this.#records.delete(name + suffix)
    }
  }

  /** A finished step does not run again, even if it now follows the position. */
  #checkDone(step: SagaStep): string | undefined {
    const added = namesIn([step]).find((name) => !this.#stored.has(name))
    if (added === undefined) return undefined
    return `step '${added}' was added to '${step.name}', which now lies ahead of the saga but has already run`
  }

  #checkMoved(name: string): string | undefined {
    const parent = parentOf(this.#current.get(name))
    if (parent === parentOf(this.#stored.get(name))) return undefined
    const passed = flattenSteps(this.#steps).find(
      (step) =>
        namesIn(childrenOf(step)).includes(name) &&
        this.#progress.steps.some(
          (record) => record.name === step.name && (record.status === 'done' || record.iterations),
        ),
    )
    if (passed === undefined) return undefined
    return `step '${name}' was moved into '${passed.name}', which the saga has already run without it`
  }

  /** A renamed step looks like a removed one and an added one that does the same. */
  #checkRemoved(name: string): string | undefined {
    const action = actionOf(this.#stored.get(name))
    const added = [...this.#current.keys()].filter(
      (each) => !this.#stored.has(each) && actionOf(this.#current.get(each)) === action,
    )
    if (added.length === 0 || !added.every((each) => this.#passed.has(each))) return undefined
    return `step '${name}' was removed, or renamed to '${added[0]}', which the saga has passed, so it would run neither. Keep the name '${name}', with \`if: () => false\` to retire the step`
  }
}
