/**
 * The errors with which an action on one run is refused.
 */
import { HoldfastError, isHoldfastError } from '../../base/errors/error.ts'
import { toStoredText } from '../../runtime/background/stored-values.ts'
import type { WorkflowStatus } from '../../model/workflows/workflow-client.ts'
import type { FoundRisk } from '../jobs/risks.ts'
import { quoteStoredId } from '../../runtime/tenant-id.ts'

/** Identifies a run. `id` includes the tenant, as in `@acme/trip-17`. */
export interface RunName {
  readonly name: string
  readonly id: string
}

/** Returns the sentences of a refusal for a report, and throws any other error. */
export function explainRefusal(error: unknown): string {
  if (!isRefusal(error)) throw error
  return `T${error.detail.slice(1)}. ${error.fix}`
}

/** Returns the refusal for a run that has ended. */
export function alreadyEnded(run: RunName, status: WorkflowStatus): HoldfastError {
  return refuse(run, `has already ended as ${status}`, 'Nothing was changed.')
}

/** Returns the refusal for a run that does not exist. */
export function notFound(run: RunName): HoldfastError {
  return refuse(
    run,
    'was not found',
    'Run `holdfast workflows list` to see the stored runs. If the run has a tenant, pass --tenant.',
  )
}

/** True for the refusal of one run. Any other error concerns a whole change. */
export function isRefusal(error: unknown): error is HoldfastError {
  return isHoldfastError(error, 'HF_USAGE') && error.detail.startsWith('the run of ')
}

/** Returns what an operator can allow to overrule a refusal that this process has thrown. */
export function risksOf(refusal: HoldfastError): readonly FoundRisk[] {
  return refusal instanceof RunRefused ? refusal.risks : []
}

/** The refusal of one run. */
class RunRefused extends HoldfastError {
  readonly risks: readonly FoundRisk[]

  constructor(detail: string, fix: string, risks: readonly FoundRisk[]) {
    super('HF_USAGE', { detail, fix })
    this.risks = risks
  }
}

/** Returns a refusal. `problem` continues a sentence whose subject is the run. */
export function refuse(
  { name, id }: RunName,
  problem: string,
  fix: string,
  risks: readonly FoundRisk[] = [],
): HoldfastError {
  return new RunRefused(
    `the run of '${name}' with the ID ${toStoredText(quoteStoredId(id))} ${problem}`,
    fix,
    risks,
  )
}
