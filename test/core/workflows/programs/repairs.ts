/**
 * Asks for a repair in each of the ways that Holdfast has, and records the answers.
 *
 * The preview of the console says which risks a repair has. The program's own way must then refuse it while any of
 * them is left out, and apply it when all are named.
 */
import assert from 'node:assert/strict'
import type { Risk } from 'holdfast'
import { isHoldfastError } from '../../../../src/core/base/errors/error.ts'
import { type OperationResults, SERVICE_OPERATIONS } from '../../../../src/serve/extensions.ts'
import type { WorkflowSummary } from '../../../../src/core/operate/workflows/show-runs.ts'
import { registerOperations, runOperation } from '../../../../src/core/operate/registry.ts'
import { type Deployment, openJob, openRun } from './clients.ts'
import type { Ledger } from './ledger.ts'
import { wordOf } from './program.ts'

const OPERATIONS = registerOperations(SERVICE_OPERATIONS)

/** The reason of every change. */
export const REASON = 'asked the bank'

/** A job with the path of its effect. */
export type ListedJob = OperationResults['jobs.list'][number] & { readonly path: string }

/** What an operator wants. `path` is what the ledger says that it is about. */
export interface RepairRequest {
  readonly how:
    | 'retry'
    | 'repeat'
    | 'assume succeeded'
    | 'assume failed'
    | 'assume undone'
    | 'correct'
  readonly path: string
  readonly options?: object
  /** The risks that the operator would not accept. */
  readonly avoids?: readonly Risk[]
}

/** Returns true if the repair was applied. */
type Ask = (allow: readonly Risk[]) => Promise<boolean>

/** Returns the reason of a refusal, and throws any other error. */
function toRefusal(error: unknown): string {
  if (!isHoldfastError(error, 'HF_USAGE')) throw error
  return error.detail
}

const isApplied = (change: Promise<unknown>): Promise<boolean> =>
  change.then(
    () => true,
    (error: unknown) => toRefusal(error) === '',
  )

/** The repairs of a batch. */
export class Repairs {
  readonly #deployment: Deployment
  readonly #ledgerOf: (path: string) => Ledger

  constructor(deployment: Deployment, ledgerOf: (path: string) => Ledger) {
    this.#deployment = deployment
    this.#ledgerOf = ledgerOf
  }

  run<Name extends keyof OperationResults>(
    name: Name,
    parameters: object,
  ): Promise<OperationResults[Name]> {
    const target = { ...this.#deployment, databases: [this.#deployment.database] }
    // The name determines the result type.
    return runOperation(OPERATIONS.get(name) ?? assert.fail(), target, parameters) as Promise<
      OperationResults[Name]
    >
  }

  /** Returns false if the repair is refused. */
  async ofRun(run: WorkflowSummary, wanted: RepairRequest): Promise<boolean> {
    const ledger = this.#ledgerOf(wanted.path)
    const request = { name: run.name, id: run.id, reason: REASON, ...wanted.options }
    const preview = await this.run('workflows.retry', {
      ...request,
      dryRun: true,
      listRisks: true,
    }).catch(toRefusal)
    const ask = this.#askForRun(run, wanted, Object(preview).revision)
    if (typeof preview === 'string') return this.#refuse(wanted, preview, () => ask([]))
    const isRevival = run.endedAtMs !== null || preview.children.length > 0
    const risks = [...new Set(preview.risks?.map(({ risk }) => risk))]
    return this.#apply(wanted, risks, ask, isRevival, () => {
      for (const each of [{ id: run.id, ...preview }, ...preview.children])
        for (const { name, change } of each.steps) {
          const own = each.id.slice(1)
          const path = `${own}/${ledger.cycleOf(own)}/${name}`
          ledger.add({ kind: 'previewed', path, value: change })
        }
    })
  }

  /** Returns false if the repair is refused. */
  async ofJob(job: ListedJob, wanted: RepairRequest): Promise<boolean> {
    const ask = this.#askForJob(job, wanted)
    if (!job.canRetry && wanted.how === 'retry')
      return this.#refuse(wanted, job.status, () => ask([]))
    const risks = wanted.how === 'retry' ? job.risks.map(({ risk }) => risk) : []
    return this.#apply(wanted, risks, ask, false, () => undefined)
  }

  async #refuse(
    { how, path }: RepairRequest,
    reason: string,
    ask: () => Promise<boolean>,
  ): Promise<false> {
    const ledger = this.#ledgerOf(path)
    ledger.add({ kind: 'refused', path, value: `${how}: ${reason}` })
    // A run that a worker holds may have been released since.
    if (!reason.includes('in flight') && (await ask()))
      ledger.add({ kind: 'disagreed', path, value: `${how} was applied despite: ${reason}` })
    return false
  }

  async #apply(
    wanted: RepairRequest,
    risks: readonly Risk[],
    ask: Ask,
    isRevival: boolean,
    notePreview: () => void,
  ): Promise<boolean> {
    const { how, path, avoids = [] } = wanted
    const ledger = this.#ledgerOf(path)
    for (const risk of risks) {
      const others = risks.filter((each) => each !== risk)
      await this.#refuse(wanted, `risk ${risk}`, () => ask(others))
    }
    if (risks.some((each) => avoids.includes(each))) return false
    const parts = [
      how,
      ...risks.map((each) => `allowing ${each}`),
      ...(isRevival ? ['revived'] : []),
    ]
    ledger.add({ kind: 'repaired', path, value: parts.join(', ') })
    notePreview()
    if (await ask(risks)) return true
    // Only work that has ended is certain not to have moved on since its preview.
    if (ledger.notes('ended', path).length > 0 && ledger.notes('repaired', path).length === 1)
      ledger.add({ kind: 'disagreed', path, value: `${how} was refused after its preview` })
    return false
  }

  /** Only the command line and the console's dialog have options. */
  #wayOf({ how, path }: RepairRequest): Ledger['program']['way'] {
    const { way } = this.#ledgerOf(path).program
    return how === 'retry' || way === 'console' || way === 'command by filter'
      ? way
      : 'command by ID'
  }

  #askForRun(run: WorkflowSummary, wanted: RepairRequest, revision: string | undefined): Ask {
    const path = run.id.slice(1)
    const { workflows, workflow, id } = openRun(this.#deployment, this.#ledgerOf(path), path)
    const request = { name: run.name, id: run.id, reason: REASON, ...wanted.options }
    const command = (more: object) =>
      isApplied(this.run('workflows.retry', { ...request, ...more }))
    const ways = {
      'command by ID': (allow) => command({ allow }),
      'command by filter': (allow) => command({ allow, bulk: true }),
      'code by ID': async (allow) => (await workflows.retry(workflow, id, { allow })).changed > 0,
      'code by filter': async (allow) =>
        (await workflows.retry(workflow, { id }, { allow })).changed > 0,
      console: (allow) => command({ allow, revision }),
      'console group': async (allow) =>
        (run.endedAtMs !== null && run.id.slice(1) === this.#ledgerOf(path).root
          ? await this.#askForGroup(`workflow:${run.name}`, path, allow)
          : undefined) ?? command({ allow, revision }),
    } satisfies Record<string, Ask>
    return ways[this.#wayOf(wanted)]
  }

  #askForJob(listed: ListedJob, wanted: RepairRequest): Ask {
    const { name, id, path, revision, error } = listed
    const { jobs, job } = openJob(this.#deployment, this.#ledgerOf(path), path)
    const request = { name, reason: REASON, ...wanted.options }
    const command = (more: object) => isApplied(this.run('jobs.retry', { ...request, id, ...more }))
    // An encrypted input cannot be compared.
    const filterOfCode = this.#deployment.keyring === undefined ? { input: path } : { id }
    // Other jobs of the same run can have the same error.
    const hasOwnError = listed.parent === null && error?.includes(wordOf(path)) === true
    const filter = { ...request, all: true, error: `${wordOf(path)}.` }
    const ways = {
      'command by ID': (allow) => command({ allow }),
      'command by filter': async (allow) =>
        hasOwnError
          ? (await this.run('jobs.retry', { ...filter, allow })).count > 0
          : command({ allow }),
      'code by ID': async (allow) => (await jobs.retry(job, id, { allow })).changed > 0,
      'code by filter': async (allow) =>
        (await jobs.retry(job, filterOfCode, { allow })).changed > 0,
      console: (allow) => command({ allow, revision }),
      'console group': async (allow) =>
        (hasOwnError ? await this.#askForGroup(name, path, allow) : undefined) ??
        command({ allow, revision }),
    } satisfies Record<string, Ask>
    return ways[this.#wayOf(wanted)]
  }

  /** Repairs the group with the errors of one program. Returns `undefined` if the work is in no such group. */
  async #askForGroup(
    queue: string,
    path: string,
    allow: readonly Risk[],
  ): Promise<boolean | undefined> {
    const isRun = queue.startsWith('workflow:')
    const group = (await this.run('jobs.errorGroups', { queue })).find(
      ({ message, examples }) =>
        message?.includes(`${wordOf(path)}.`) &&
        (!isRun || examples.some(({ id }) => id === `@${path}`)),
    )
    if (group === undefined) return undefined
    const operation = group.hasRuns ? 'workflows.retryGroup' : 'jobs.retryGroup'
    let isRepaired = false
    for (let after: string | null | undefined; after !== null;) {
      const { outcomes, next } = await this.run(operation, { queue, group: group.id, after, allow })
      isRepaired ||= outcomes.some((each) => each.isRepaired)
      after = next
    }
    return isRepaired
  }
}
