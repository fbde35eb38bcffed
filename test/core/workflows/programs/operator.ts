/**
 * An honest operator, who asks the bank before recording or repeating anything.
 */
import assert from 'node:assert/strict'
import type { WorkflowSummary } from '../../../../packages/holdfast/src/core/workflows/admin.ts'
import { type Deployment, openRun } from './clients.ts'
import type { Ledger } from './ledger.ts'
import { parentOf } from './program.ts'
import { type ListedJob, REASON, Repairs, type RepairRequest } from './repairs.ts'

/** After this many repairs that have led to the same problem, the operator abandons the run. */
const VISITS_MAX = 3

const nameOf = (path: string): string => path.slice(parentOf(path).length + 1)

/** Returns the request to record that the bank has the posting of an effect, if it does. */
function assumeSucceeded(ledger: Ledger, path: string, options: object): RepairRequest | undefined {
  const [posting] = ledger.standing(path)
  if (posting === undefined) return undefined
  const result = JSON.stringify({ receipt: posting.number })
  return { how: 'assume succeeded', path, options: { ...options, assume: 'succeeded', result } }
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

  /** Records how each run has ended, and the jobs that have not. */
  async readEndings(): Promise<void> {
    for (const { name, id: qualified, events } of await this.#listRuns()) {
      const path = qualified.slice(1)
      const ledger = this.#ledgerOf(path)
      const { workflows, workflow, id } = openRun(this.#deployment, ledger, path)
      const snapshot = await workflows.get(workflow, id)
      const pending =
        events === 0
          ? []
          : (await this.#repairs.run('workflows.show', { name, id: qualified })).pendingEvents
      const leftOver = pending.map(({ type, payload }) => `${type}:${JSON.parse(payload).number}`)
      if (snapshot !== undefined) ledger.endings.set(path, { ...snapshot, leftOver })
    }
    for (const { path, status, endedAtMs } of await this.#listJobs())
      if (endedAtMs === null) this.#ledgerOf(path).add({ kind: 'stuck', path, value: status })
  }

  /** Decides about all work that needs an operator, and returns how much work is unfinished. */
  async settleAll(): Promise<number> {
    const jobs = (await this.#listJobs()).filter(({ endedAtMs }) => endedAtMs === null)
    for (const job of jobs)
      if (job.status === 'parked' && job.errorCode === 'HF_OUTCOME_UNKNOWN')
        await this.#settleJob(job)
    const runs = await this.#listRuns('unfinished')
    for (const run of runs) if (run.status === 'parked') await this.#settleRun(run)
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
    if (whenStuck === 'abandon' || visits >= VISITS_MAX) {
      await this.#repairs.run('workflows.abandon', { name: run.name, id: run.id, reason: REASON })
      const value = visits === 0 ? 'abandon' : 'abandon in the end'
      return ledger.add({ kind: 'repaired', path, value })
    }
    if (/declined|rejected/.test(reason)) ledger.add({ kind: 'cleared', path, value: '' })
    // A repair that names no such risk has to be safe without a look at the bank.
    const blind: RepairRequest = { how: 'retry', path, avoids: ['duplicate', 'handled'] }
    if (visits === 0 && whenStuck === 'retry' && (await repair(blind))) return undefined
    const cycle = `${path}/${ledger.cycleOf(path)}`
    const { entries } = await this.#repairs.run('workflows.show', { name: run.name, id: run.id })
    // `--allow duplicate` covers every step of the run, so those that have taken effect are recorded first.
    for (const { name, step, undo } of entries) {
      const isFailing = step.state === 'halted' || step.state === 'retrying'
      const isEffect = ledger.statements.get(`${cycle}/${name}`)?.kind === 'effect'
      const wanted =
        isFailing &&
        isEffect &&
        !undo &&
        assumeSucceeded(ledger, `${cycle}/${name}`, { step: name })
      if (wanted && (await repair(wanted))) return undefined
    }
    const step = /^Step '(\w+)' needs an operator/.exec(reason)?.[1]
    const own = `${cycle}/${step}`
    if (ledger.statements.get(own)?.kind !== 'effect') return repair({ how: 'retry', path })
    const failed: RepairRequest = {
      how: 'assume failed',
      path: own,
      options: { step, assume: 'failed' },
    }
    if (whenStuck === 'assume' && ledger.notes('repaired', own).length === 0) return repair(failed)
    return (await repair({ how: 'repeat', path: own, options: { repeat: step } })) || repair(failed)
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
      await this.#repairs.ofRun(run, { how: 'retry', path })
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
    if (!(await this.#repairs.ofRun(run, { how: 'correct', path: fee.path, options }))) return false
    const { audit } = await this.#repairs.run('workflows.show', { name: run.name, id: run.id })
    assert.match(
      audit.at(-1)?.action ?? '',
      /correct/,
      `The correction of ${fee.path} has no audit record.`,
    )
    return true
  }
}
