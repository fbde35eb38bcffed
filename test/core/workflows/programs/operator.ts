/**
 * An honest operator, who asks the bank before recording or repeating anything.
 */
import assert from 'node:assert/strict'
import type { Risk } from 'holdfast'
import type {
  WorkflowDetails,
  WorkflowSummary,
} from '../../../../src/core/operate/workflows/show-runs.ts'
import { timelineOf } from '../../../../src/core/operate/workflows/timeline.ts'
import { type Deployment, openJob, openRun } from './clients.ts'
import type { Ledger, Line, RequestLine } from './ledger.ts'
import { isWithin, parentOf, runOf } from './program.ts'
import { type ListedJob, REASON, Repairs, type RepairRequest } from './repairs.ts'
import { listUnreported } from './unknown-outcomes.ts'

/** After this many repairs that have led to the same problem although the bank is up, the operator abandons the run. */
const VISITS_MAX = 3

const nameOf = (path: string): string => path.slice(parentOf(path).length + 1)

/** Returns the request to record that the bank has the posting of an effect, if it does. */
function assumeSucceeded(ledger: Ledger, path: string, options: object): RepairRequest | undefined {
  const [posting] = ledger.standing(path)
  if (posting === undefined) return undefined
  const result = JSON.stringify({ receipt: posting.number })
  return { how: 'assume succeeded', path, options: { ...options, assume: 'succeeded', result } }
}

/** Returns the request to record that the bank has undone an effect, if it has. */
function assumeUndone(ledger: Ledger, path: string, options: object): RepairRequest | undefined {
  const isUndone = ledger.requests('undo', path).some(({ outcome }) => outcome === 'applied')
  if (!isUndone || ledger.standing(path).length > 0) return undefined
  return { how: 'assume undone', path, options: { ...options, assume: 'succeeded' } }
}

const listReversible = (ledger: Ledger, within: string): RequestLine[] =>
  listUnreported(ledger, within).filter(({ path }) => ledger.effectAt(path).role !== 'payout')

/** Undoes postings at the bank, without Holdfast. */
function reverse(ledger: Ledger, postings: readonly RequestLine[]): void {
  for (const { path, number } of postings)
    ledger.add({ kind: 'reversed', path, value: String(number) })
}

/** The operator repeats nothing that the bank has already done. */
const listAvoided = (ledger: Ledger, within: string): Risk[] =>
  listUnreported(ledger, within).length > 0 ? ['duplicate'] : []

/** Returns how many of the repairs of a run have met another error of the bank. Every script has only a few. */
function countFailedRetries(ledger: Ledger, run: string): number {
  const errors = ledger.requests('post', run).filter(({ outcome }) => outcome === 'error')
  const repairs = errors.map(({ number }) => ledger.repairs(/^retry/, 0, number).at(-1))
  return new Set(repairs.filter((each) => each !== undefined)).size
}

/** Records what the operator sees, if that has changed. */
function noteView(ledger: Ledger, kind: 'shown' | 'listed', path: string, value: string): void {
  const isAboutPath = ({ path: other }: Line): boolean => isWithin(other, path)
  const last = ledger.lines.findLast((each) => each.kind === 'request' && isAboutPath(each))
  const known = ledger.notes(kind, path).at(-1)
  if (known?.value !== value || known.number < (last?.number ?? 0))
    ledger.add({ kind, path, value })
}

/** The operator of a batch. */
export class Operator {
  readonly #deployment: Deployment
  readonly #ledgerOf: (path: string) => Ledger
  readonly #repairs: Repairs

  constructor(deployment: Deployment, ledgerOf: (path: string) => Ledger) {
    this.#deployment = deployment
    this.#ledgerOf = ledgerOf
    this.#repairs = new Repairs(deployment, ledgerOf)
  }

  #listRuns(status?: string): Promise<readonly WorkflowSummary[]> {
    return this.#repairs.run('workflows.list', { status, limit: 10_000 })
  }

  async #listJobs(): Promise<ListedJob[]> {
    const jobs = await this.#repairs.run('jobs.list', { limit: 10_000 })
    return jobs.map((job) =>
      Object.assign(job, { path: String(JSON.parse(job.inputPreview ?? '')) }),
    )
  }

  /** Returns the details of a run, and records what its timeline says about each effect. */
  async #show({ name, id }: WorkflowSummary): Promise<WorkflowDetails> {
    const details = await this.#repairs.run('workflows.show', { name, id })
    const ledger = this.#ledgerOf(id.slice(1))
    const cycle = `${id.slice(1)}/${ledger.cycleOf(id.slice(1))}`
    for (const step of timelineOf(details))
      if (!step.isCompensation && step.kind !== 'sleep' && step.kind !== 'wait')
        noteView(ledger, 'shown', `${cycle}/${step.name}`, step.effect)
    return details
  }

  /** Records how each run and each job has ended, and the jobs that have not. */
  async readEndings(): Promise<void> {
    for (const run of await this.#listRuns()) {
      const path = run.id.slice(1)
      const ledger = this.#ledgerOf(path)
      // Only a repair changes a run that has ended.
      if (ledger.endings.has(path) && ledger.notes('ended').length === 0) continue
      const { workflows, workflow, id } = openRun(this.#deployment, ledger, path)
      const snapshot = await workflows.get(workflow, id)
      const { pendingEvents: pending } = await this.#show(run)
      const leftOver = pending.map(({ type, payload }) => `${type}:${JSON.parse(payload).number}`)
      if (snapshot !== undefined) ledger.endings.set(path, { ...snapshot, leftOver })
      if (snapshot?.failure !== undefined && !snapshot.failure.isOutcomeUnknown)
        ledger.add({ kind: 'denied', path: `${path}/${ledger.cycleOf(path)}`, value: '' })
    }
    for (const { id, path, status, endedAtMs } of await this.#listJobs()) {
      const ledger = this.#ledgerOf(path)
      const ageMs = this.#deployment.world.clock.wallMs() - (endedAtMs ?? 0)
      noteView(ledger, 'listed', path, status === 'canceled' ? `canceled ${ageMs}` : status)
      if (endedAtMs === null) ledger.add({ kind: 'stuck', path, value: status })
      if (status !== 'failed' && status !== 'canceled') continue
      const { jobs, job } = openJob(this.#deployment, ledger, path)
      if (!(await jobs.get(job, id))?.isOutcomeUnknown)
        ledger.add({ kind: 'denied', path, value: '' })
    }
  }

  /** Decides about all work that needs an operator, and returns how much work is unfinished. */
  async settleAll(): Promise<number> {
    const jobs = (await this.#listJobs()).filter(({ endedAtMs }) => endedAtMs === null)
    const unknown = jobs.filter(
      ({ status, errorCode }) => status === 'parked' && errorCode === 'HF_OUTCOME_UNKNOWN',
    )
    for (const job of unknown) await this.#settleJob(job)
    // A run gets some time to learn what has become of its job.
    const changed = new Set(unknown.map(({ path }) => this.#ledgerOf(path)))
    const runs = await this.#listRuns('unfinished')
    for (const run of runs)
      if (run.status === 'parked' && !changed.has(this.#ledgerOf(run.id.slice(1))))
        await this.#settleRun(run)
    return jobs.length + runs.length
  }

  async #settleJob(job: ListedJob): Promise<void> {
    const { path } = job
    const ledger = this.#ledgerOf(path)
    const succeeded = assumeSucceeded(ledger, path, {})
    const retry: RepairRequest = {
      how: 'retry',
      path,
      avoids: succeeded ? ['duplicate'] : ['canceled'],
    }
    if (ledger.program.whenStuck === 'retry' && (await this.#repairs.ofJob(job, retry))) return
    const failed: RepairRequest = { how: 'assume failed', path, options: { assume: 'failed' } }
    await this.#repairs.ofJob(job, succeeded ?? failed)
  }

  async #settleRun(run: WorkflowSummary): Promise<unknown> {
    const [path, reason] = [run.id.slice(1), run.error ?? '']
    const ledger = this.#ledgerOf(path)
    // The last release has to continue these by itself.
    if (/cannot continue the run|cannot be read/.test(reason)) return undefined
    const visits = ledger.notes('stuck', path).filter(({ value }) => value === reason).length
    const { whenStuck } = ledger.program
    const repair = (wanted: RepairRequest) => this.#repairs.ofRun(run, wanted)
    ledger.add({ kind: 'stuck', path, value: reason })
    const { entries } = await this.#show(run)
    if (whenStuck === 'abandon' || visits - countFailedRetries(ledger, path) >= VISITS_MAX) {
      await this.#repairs.run('workflows.abandon', { name: run.name, id: run.id, reason: REASON })
      const value = visits === 0 ? 'abandon' : 'abandon in the end'
      return ledger.add({ kind: 'repaired', path, value })
    }
    if (
      /declined|rejected/.test(reason) ||
      ledger.requests('post', path).at(-1)?.outcome === 'declined'
    )
      ledger.add({ kind: 'cleared', path, value: '' })
    // A repair that names no such risk has to be safe without a look at the bank.
    const blind: RepairRequest = { how: 'retry', path, avoids: ['duplicate', 'handled'] }
    if (visits === 0 && whenStuck === 'retry' && (await repair(blind))) return undefined
    const cycle = `${path}/${ledger.cycleOf(path)}`
    // `--allow duplicate` covers every step of the run, so those that have taken effect are recorded first.
    for (const { name, step, undo } of entries) {
      const own = `${cycle}/${name}`
      const { state } = undo ?? step
      const isFailing = state === 'halted' || state === 'retrying'
      if (!isFailing || ledger.statements.get(own)?.kind !== 'effect') continue
      const wanted = (undo ? assumeUndone : assumeSucceeded)(ledger, own, { step: name })
      if (wanted && (await repair(wanted))) return undefined
    }
    return this.#settleStep(run, ledger, cycle)
  }

  /** Repeats the step that a parked run names if that is safe, and otherwise records its outcome. */
  async #settleStep(run: WorkflowSummary, ledger: Ledger, cycle: string): Promise<unknown> {
    const path = parentOf(cycle)
    const repair = (wanted: RepairRequest) => this.#repairs.ofRun(run, wanted)
    const [, subject, step] =
      /^(Step|The compensation of step) '(\w+)' needs an op/.exec(run.error ?? '') ?? []
    const own = `${cycle}/${step}`
    const kind = ledger.statements.get(own)?.kind
    const isUndoing = subject !== 'Step'
    if (listUnreported(ledger, cycle).some((each) => runOf(each.path) !== path))
      for (const each of await this.#listRuns())
        if (isWithin(each.id.slice(1), cycle)) await this.#show(each)
    // If a repair has not helped, the operator removes whatever makes `--allow duplicate` unsafe. A child that has lost
    // a race is still at work, and is about to record its postings.
    const visits = ledger.notes('stuck', path).filter(({ value }) => value === run.error).length
    if (visits > 1 && !run.error?.includes('has lost a race'))
      reverse(ledger, listReversible(ledger, cycle))
    const retry: RepairRequest = { how: 'retry', path, avoids: listAvoided(ledger, cycle) }
    const failed: RepairRequest = {
      how: 'assume failed',
      path: own,
      options: { step, assume: 'failed' },
    }
    if (kind === undefined || (isUndoing && kind !== 'effect')) return repair(retry)
    if (kind !== 'effect') {
      if (await repair(retry)) return undefined
      reverse(ledger, listReversible(ledger, own))
      // Children that have paid cannot have failed. They are retried at the next visit.
      return ledger.payouts(own).length === 0 && repair(failed)
    }
    if (ledger.program.whenStuck !== 'assume' || ledger.notes('repaired', own).length > 0) {
      const repeat: RepairRequest = {
        ...retry,
        how: 'repeat',
        path: own,
        options: { repeat: step },
      }
      if (await repair(isUndoing ? retry : repeat)) return undefined
      const succeeded = !isUndoing && assumeSucceeded(ledger, own, { step })
      if (succeeded && (await repair(succeeded))) return undefined
    }
    reverse(ledger, ledger.standing(own))
    if (!isUndoing) return repair(failed)
    return repair({ how: 'assume undone', path: own, options: { step, assume: 'succeeded' } })
  }

  /** Tries to bring back the work that has failed. */
  async revive(ledgers: readonly Ledger[]): Promise<void> {
    const isWanted = (ledger: Ledger): boolean =>
      ledgers.includes(ledger) && ledger.program.whenEnded !== 'nothing'
    for (const job of await this.#listJobs()) {
      const { path, status } = job
      const ledger = this.#ledgerOf(path)
      if (!isWanted(ledger) || (status !== 'failed' && status !== 'canceled')) continue
      if (ledger.program.isJob) ledger.add({ kind: 'ended', path, value: status })
      await this.#repairs.ofJob(job, { how: 'retry', path, avoids: ['duplicate'] })
    }
    // The list is newest first, so children are tried before their parents.
    for (const run of await this.#listRuns()) {
      const path = run.id.slice(1)
      const ledger = this.#ledgerOf(path)
      const { status, failure } = ledger.endings.get(path) ?? {}
      if (!isWanted(ledger) || (status !== 'failed' && status !== 'compensated')) continue
      ledger.add({ kind: 'ended', path, value: `${status} ${failure?.reason}` })
      const corrects = path === ledger.root && ledger.program.whenEnded === 'correct'
      if (corrects && (await this.#correct(run, ledger))) continue
      await this.#repairs.ofRun(run, { how: 'retry', path, avoids: listAvoided(ledger, path) })
    }
  }

  /** Brings a run back with a corrected result for one of its fees. */
  async #correct(run: WorkflowSummary, ledger: Ledger): Promise<boolean> {
    const cycle = `${ledger.root}/${ledger.cycleOf(ledger.root)}`
    const fee = ledger
      .standing(cycle)
      .find(({ path }) => parentOf(path) === cycle && ledger.received(path, /^ok/))
    if (fee === undefined) return false
    const options = {
      correct: nameOf(fee.path),
      result: JSON.stringify({ receipt: fee.number, padding: 'corrected' }),
    }
    const avoids = listAvoided(ledger, ledger.root)
    if (!(await this.#repairs.ofRun(run, { how: 'correct', path: fee.path, options, avoids })))
      return false
    const { audit } = await this.#repairs.run('workflows.show', { name: run.name, id: run.id })
    assert.match(
      audit.at(-1)?.action ?? '',
      /correct/,
      `The correction of ${fee.path} has no audit record.`,
    )
    return true
  }
}
