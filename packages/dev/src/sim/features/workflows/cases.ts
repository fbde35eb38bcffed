/**
 * The test cases of each workflow step: which apply, and which faults force them.
 *
 * Invariants:
 *   C1. The nth workflow of a run gets one case or none, which depends only on the seed and n.
 *   C2. Consecutive seeds give the nth workflow each case in turn, so a step that any workflow of the
 *       workload reaches gets all its cases within 1.5 times as many seeds as there are cases.
 */
import type { System, WireResponse } from 'holdfast/internal'
import type { FaultKind } from '../../kernel/faults/fault.ts'
import type { AllowOptions } from '../../checks/verdict/allow.ts'
import { allowedFaultKinds } from '../../cluster/rolling-deploy.ts'
import { WORKFLOW_CASES, type WorkflowCase } from './coverage.ts'
import { type DeclaredStep, listDeclaredSteps, mustComplete } from '../../checks/workflow-steps.ts'
import { buildRefusals } from './refusals.ts'

/** A fault at a step. `detail` follows the step in the fault's name. */
export interface StepFault {
  readonly kind: FaultKind
  readonly detail: string
}

/** The faults that do not depend on the step. */
export const FAULTS: Readonly<
  Record<
    | 'cancel'
    | 'holdCall'
    | 'loseResponse'
    | 'crashBefore'
    | 'crashAfter'
    | 'loseCompensationResponse'
    | 'crashBeforeCompensation'
    | 'crashAfterCompensation',
    StepFault
  >
> = {
  cancel: { kind: 'workflow-cancel', detail: '' },
  holdCall: { kind: 'workflow-late-call', detail: '' },
  loseResponse: { kind: 'workflow-response-loss', detail: '' },
  crashBefore: { kind: 'workflow-crash', detail: ' before' },
  crashAfter: { kind: 'workflow-crash', detail: ' after' },
  loseCompensationResponse: { kind: 'workflow-response-loss', detail: ' compensation' },
  crashBeforeCompensation: { kind: 'workflow-crash', detail: ' before compensation' },
  crashAfterCompensation: { kind: 'workflow-crash', detail: ' after compensation' },
}

/** Returns the fault that forces a business error. */
export const refuseWith = (code: string): StepFault => ({
  kind: 'workflow-refusal',
  detail: ` ${code}`,
})

const FAULTS_BY_CASE: Readonly<Record<WorkflowCase, readonly StepFault[]>> = {
  'business-error': [refuseWith('')],
  'lost-response': [FAULTS.loseResponse],
  'crash-before': [FAULTS.crashBefore],
  'crash-after': [FAULTS.crashAfter],
  compensation: [FAULTS.cancel],
  'overtaking-compensation': [FAULTS.cancel, FAULTS.holdCall],
  'compensation-lost-response': [FAULTS.cancel, FAULTS.loseCompensationResponse],
  'compensation-crash-before': [FAULTS.cancel, FAULTS.crashBeforeCompensation],
  'compensation-crash-after': [FAULTS.cancel, FAULTS.crashAfterCompensation],
}

/** A step with what the simulator can do to it. */
export interface TestedStep extends DeclaredStep {
  /** The responses with which the step may be refused, by code. */
  readonly refusals: ReadonlyMap<string, WireResponse>
  /** The reason for each case that does not apply. */
  readonly exclusions: ReadonlyMap<WorkflowCase, string>
}

/** The steps of a system's workflows and their cases. It is the same for all seeds. */
export interface WorkflowTests {
  /** By name, such as `orders:checkout/reserve`. */
  readonly steps: ReadonlyMap<string, TestedStep>
  /** For each workflow, the faults of each case as `kind:target`. */
  readonly cases: ReadonlyMap<string, readonly (readonly string[])[]>
}

/** The options of a simulation that decide which cases apply. */
interface CaseOptions extends AllowOptions {
  readonly faults?: readonly FaultKind[]
}

/** Works out the cases of all workflows. */
export async function prepareWorkflowTests(
  system: System,
  options: CaseOptions,
): Promise<WorkflowTests> {
  const steps = await Promise.all(
    listDeclaredSteps(system).map(async (declared): Promise<TestedStep> => {
      const { step } = declared
      const refusals = step.kind === 'call' ? await buildRefusals(step) : new Map()
      const exclusions = WORKFLOW_CASES.flatMap((name) => {
        const reason =
          explainInapplicable(name, declared, system) ??
          explainDisabled(name, { ...declared, refusals }, options)
        return reason === undefined ? [] : [[name, reason] as const]
      })
      const isRefusable = exclusions.every(([name]) => name !== 'business-error')
      return {
        ...declared,
        refusals: isRefusable ? refusals : new Map(),
        exclusions: new Map(exclusions),
      }
    }),
  )
  const byWorkflow = Map.groupBy(steps, ({ workflowName }) => workflowName)
  return {
    steps: new Map(steps.map((step) => [step.name, step])),
    cases: new Map(
      [...byWorkflow].map(([name, own]) => [
        name,
        [
          ...listCases(own),
          ...listCancellations(
            own.filter(({ workflow }) => !mustComplete(system, workflow)),
            options,
          ),
        ],
      ]),
    ),
  }
}

/** Returns the faults for the nth workflow of a run. Every third turn has none. */
export function chooseFaults(
  cases: readonly (readonly string[])[],
  seed: number,
  nth: number,
): readonly string[] {
  const turns = 3 * Math.ceil(cases.length / 2)
  const turn = (seed + turns - 1 + Math.floor(spread(nth) * turns)) % turns
  return turn % 3 === 2 ? [] : (cases[turn - Math.floor(turn / 3)] ?? [])
}

/** The van der Corput sequence 0, 1/2, 1/4, 3/4, …, which spaces any number of workflows evenly. */
function spread(nth: number): number {
  return nth === 0 ? 0 : ((nth % 2) + spread(Math.floor(nth / 2))) / 2
}

/** Returns the name of a fault without its ordinal, such as `workflow-crash:orders:checkout/pay after`. */
export function nameFault({ name }: DeclaredStep, { kind, detail }: StepFault): string {
  return `${kind}:${name}${detail}`
}

/** Business errors come first, because they find the most bugs. */
function listCases(steps: readonly TestedStep[]): readonly (readonly string[])[] {
  return WORKFLOW_CASES.flatMap((name) =>
    steps
      .filter(({ exclusions }) => !exclusions.has(name))
      .flatMap((step) =>
        name === 'business-error'
          ? [...step.refusals.keys()].map((code) => [nameFault(step, refuseWith(code))])
          : [FAULTS_BY_CASE[name].map((fault) => nameFault(step, fault))],
      ),
  )
}

/** A local step without a compensation is canceled too, because the omission may be a mistake. */
function listCancellations(
  steps: readonly TestedStep[],
  options: CaseOptions,
): readonly (readonly string[])[] {
  if (!allowedFaultKinds(options).includes(FAULTS.cancel.kind)) return []
  return steps
    .filter(({ step }) => step.kind === 'local' && step.phase === 'before-pivot')
    .filter(({ step }) => step.compensation === undefined)
    .map((step) => [nameFault(step, FAULTS.cancel)])
}

function needsRequest(name: WorkflowCase): boolean {
  return /business-error|lost-response|overtaking/.test(name)
}

function explainInapplicable(
  name: WorkflowCase,
  { workflow, step }: DeclaredStep,
  system: System,
): string | undefined {
  if (name.includes('compensation')) {
    if (mustComplete(system, workflow)) return 'its parent would need an operator'
    if (step.phase === 'pivot') return 'the step is the pivot'
    if (step.phase === 'after-pivot') return 'the step is after the pivot'
    if (step.compensation === undefined) return 'the step has no compensation'
    if (step.kind === 'local' && workflow.steps.at(-1) === step)
      return 'the step completes the workflow'
  }
  if (step.kind === 'local') return needsRequest(name) ? 'the step is local' : undefined
  if (name === 'business-error' && Object.keys(step.operation.operation.refuses).length === 0)
    return 'the operation declares no business error'
  return undefined
}

function explainDisabled(
  name: WorkflowCase,
  step: Omit<TestedStep, 'exclusions'>,
  options: CaseOptions,
): string | undefined {
  const allowed = allowedFaultKinds(options)
  const missing = FAULTS_BY_CASE[name].find(({ kind }) => !allowed.includes(kind))
  if (missing !== undefined) return `\`faults\` does not include ${missing.kind}`
  if (name !== 'business-error') return undefined
  if (options.allow?.neverRefused?.includes(step.name) === true)
    return 'the step is listed in `allow.neverRefused`'
  return step.refusals.size > 0
    ? undefined
    : 'no valid data could be generated for its business errors'
}
