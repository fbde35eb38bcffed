/**
 * An honest operator. It uses the admin operations, and asks the bank before it records or repeats anything.
 */
import assert from 'node:assert/strict'
import { isHoldfastError } from '../../../../packages/holdfast/src/base/errors/index.ts'
import {
  FEATURES,
  type OperationResults,
} from '../../../../packages/holdfast/src/features/index.ts'
import type { WorkflowSummary } from '../../../../packages/holdfast/src/features/workflows/index.ts'
import {
  registerOperations,
  runOperation,
} from '../../../../packages/holdfast/src/host/admin/index.ts'
import { type Deployment, openRun } from './clients.ts'
import type { Ledger } from './ledger.ts'
import { parentOf } from './program.ts'

const OPERATIONS = registerOperations(FEATURES)
const RISKS = ['aborted', 'canceled', 'interrupted', 'cleanup', 'used-result']
const REASON = 'asked the bank'

/** After this many repairs that have led to the same problem, the operator abandons the run. */
const VISITS_MAX = 3

const nameOf = (path: string): string => path.slice(parentOf(path).length + 1)

/** The operator of a batch. */
export class Operator {
  readonly #deployment: Deployment
  readonly #ledgerOf: (path: string) => Ledger

  constructor(deployment: Deployment, ledgerOf: (path: string) => Ledger) {
    this.#deployment = deployment
    this.#ledgerOf = ledgerOf
  }

  #run<Name extends keyof OperationResults>(
    name: Name,
    parameters: object,
  ): Promise<OperationResults[Name]> {
    const target = { ...this.#deployment, databases: [this.#deployment.database] }
    // The name determines the result type.
    return runOperation(OPERATIONS.get(name) ?? assert.fail(), target, parameters) as Promise<
      OperationResults[Name]
    >
  }

  list(status?: string): Promise<readonly WorkflowSummary[]> {
    return this.#run('workflows.list', { status, limit: 10_000 })
  }

  /** Records how each run has ended. */
  async readEndings(): Promise<void> {
    for (const { name, id: qualified, events } of await this.list()) {
      const path = qualified.slice(1)
      const ledger = this.#ledgerOf(path)
      const { workflows, workflow, id } = openRun(this.#deployment, ledger, path)
      const snapshot = await workflows.get(workflow, id)
      const pending =
        events === 0
          ? []
          : (await this.#run('workflows.show', { name, id: qualified })).pendingEvents
      const leftOver = pending.map(({ type, payload }) => `${type}:${JSON.parse(payload).number}`)
      if (snapshot !== undefined) ledger.endings.set(path, { ...snapshot, leftOver })
    }
  }

  /** Decides about one stuck run. It first tries a bulk restart, which has to be safe without a look at the bank. */
  async settle(run: WorkflowSummary): Promise<unknown> {
    const [path, reason] = [run.id.slice(1), run.stuckReason ?? '']
    const ledger = this.#ledgerOf(path)
    // The last release has to continue these by itself.
    if (/cannot continue the run|cannot be read/.test(reason)) return undefined
    const visits = ledger.notes('stuck', path).filter(({ value }) => value === reason).length
    const { whenStuck } = ledger.program
    ledger.add({ kind: 'stuck', path, value: reason })
    if (whenStuck === 'abandon' || visits >= VISITS_MAX) {
      await this.#run('workflows.abandon', { name: run.name, id: run.id, reason: REASON })
      return ledger.add({
        kind: 'repaired',
        path,
        value: visits === 0 ? 'abandon' : 'abandon in the end',
      })
    }
    if (/declined|rejected/.test(reason)) ledger.add({ kind: 'cleared', path, value: '' })
    if (
      visits === 0 &&
      whenStuck === 'retry' &&
      (await this.#repair(run, 'restart', 'in bulk', { bulk: true }))
    )
      return undefined
    // A refusal can name another step, which has to be settled first.
    const refusal = ledger.notes('refused', path).at(-1)
    const isOpen = refusal !== undefined && ledger.repairs(/./, refusal.number).length === 0
    const blocker = isOpen
      ? /^restart confirmed.*' has sent step '(\w+)'/.exec(refusal.value)?.[1]
      : undefined
    const step = blocker ?? /^Step '(\w+)' needs an operator/.exec(reason)?.[1]
    const own = `${path}/${ledger.cycleOf(path)}/${step}`
    if (ledger.statements.get(own)?.kind !== 'effect')
      return this.#repair(run, 'restart', 'confirmed', { allow: RISKS })
    const [posting] = ledger.standing(own)
    if (posting !== undefined) {
      const result = JSON.stringify({ receipt: posting.number })
      return this.#repair(
        run,
        'retry',
        'assume succeeded',
        { step, assume: 'succeeded', result },
        own,
      )
    }
    const assumeFailed = () =>
      this.#repair(run, 'retry', 'assume failed', { step, assume: 'failed' }, own)
    if (whenStuck === 'assume' && ledger.notes('repaired', own).length === 0) return assumeFailed()
    // A retry is refused while another step is unknown too, so those are settled one at a time.
    return (await this.#repair(run, 'retry', 'repeat', { repeat: step }, own)) || assumeFailed()
  }

  /** Tries to bring back the runs that have gone back, with ever more authority. */
  async revive(ledgers: readonly Ledger[]): Promise<void> {
    // The list is newest first, so children are tried before their parents.
    for (const run of await this.list()) {
      const path = run.id.slice(1)
      const ledger = this.#ledgerOf(path)
      const { whenEnded } = ledger.program
      const { status, failure } = ledger.endings.get(path) ?? {}
      if (
        !ledgers.includes(ledger) ||
        whenEnded === 'nothing' ||
        (status !== 'failed' && status !== 'compensated')
      )
        continue
      ledger.add({ kind: 'ended', path, value: `${status} ${failure?.reason}` })
      const isRoot = path === ledger.root
      if (isRoot && whenEnded === 'correct' && (await this.#correct(run, ledger))) continue
      if (isRoot && (await this.#repair(run, 'retry', 'in bulk', { bulk: true }))) continue
      if (isRoot && (await this.#repair(run, 'restart', 'in bulk', { bulk: true }))) continue
      await this.#repair(run, 'restart', 'confirmed', { allow: RISKS })
    }
  }

  /** Restarts a run with a corrected result for one of its fees. */
  async #correct(run: WorkflowSummary, ledger: Ledger): Promise<boolean> {
    const cycle = `${ledger.root}/${ledger.cycleOf(ledger.root)}`
    const fee = ledger
      .standing(cycle)
      .find(({ path }) => parentOf(path) === cycle && ledger.received(path, /^ok/))
    if (fee === undefined) return false
    const options = {
      allow: RISKS,
      correct: nameOf(fee.path),
      result: JSON.stringify({ receipt: fee.number, padding: 'corrected' }),
    }
    if (!(await this.#repair(run, 'restart', 'confirmed, corrected', options, fee.path)))
      return false
    const { audit } = await this.#run('workflows.show', { name: run.name, id: run.id })
    assert.match(
      audit.at(-1)?.action ?? '',
      /correct/,
      `The correction of ${fee.path} has no audit record.`,
    )
    return true
  }

  /** Previews a repair, records it and applies it. Returns false if it is refused. */
  async #repair(
    { name, id, status }: WorkflowSummary,
    command: 'retry' | 'restart',
    how: string,
    options: object,
    path = id.slice(1),
  ): Promise<boolean> {
    const ledger = this.#ledgerOf(path)
    const run = (dryRun: boolean) =>
      this.#run(`workflows.${command}`, { name, id, reason: REASON, dryRun, ...options })
    try {
      const preview = await run(true)
      const isRevival =
        status === 'failed' || status === 'compensated' || preview.children.length > 0
      ledger.add({
        kind: 'repaired',
        path,
        value: `${command} ${how}${isRevival ? ', revived' : ''}`,
      })
      for (const each of [{ id, ...preview }, ...preview.children])
        for (const step of each.steps) {
          const own = each.id.slice(1)
          ledger.add({
            kind: 'previewed',
            path: `${own}/${ledger.cycleOf(own)}/${step.name}`,
            value: step.change,
          })
        }
      await run(false)
      return true
    } catch (error) {
      if (!isHoldfastError(error, 'HF_USAGE')) throw error
      ledger.add({ kind: 'refused', path, value: `${command} ${how}: ${error.detail}` })
      return false
    }
  }
}
