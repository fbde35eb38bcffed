/**
 * What an operator asks of a repair, and how a repair refuses.
 */
import type { Job } from '../../model/jobs/job.ts'
import type { RepairOptions } from '../../model/jobs/work-filter.ts'
import { describeRisks, type FoundRisk } from '../jobs/risks.ts'

/** What an operator knows about a step. `result` is the text from `encodeResult`. */
export interface Assumption {
  /** `corrected` replaces the result of a step that has succeeded. */
  readonly outcome: 'succeeded' | 'failed' | 'corrected'
  readonly result: string | undefined
  /** Needed unless exactly one step is failing. */
  readonly step: string | undefined
}

/** The options of a repair. */
export interface RunRepairOptions extends RepairOptions {
  /** The steps that run again although they have an outcome. That of a descendant is `workflow/step`. */
  readonly repeat?: readonly string[]
  readonly assumption?: Assumption | undefined
  /** The jobs that are declared with more than one attempt. */
  readonly repeatableJobs?: readonly string[]
}

/** Returns the `repeatableJobs` among some declarations. */
export function listRepeatable(jobs: readonly Job[]): string[] {
  return jobs.flatMap(({ name, retry }) => (retry.maxAttempts > 1 ? name : []))
}

/** The options, and the circumstances of one repair. */
export interface RepairRequest extends RunRepairOptions {
  readonly nowMs: number
}

/** Says why a run is not repaired. Its message continues a sentence whose subject is that run. */
export class RepairRefused extends Error {
  readonly fix: string
  /** What the operator can allow to overrule this refusal. */
  readonly risks: readonly FoundRisk[]

  constructor(problem: string, fix: string, risks: readonly FoundRisk[] = []) {
    super(problem)
    this.fix = fix
    this.risks = risks
  }

  static because(risks: readonly FoundRisk[]): RepairRefused {
    const { problem, fix } = describeRisks(risks)
    return new RepairRefused(problem, fix, risks)
  }
}
