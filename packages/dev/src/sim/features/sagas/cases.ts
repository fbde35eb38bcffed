/**
 * The test cases of each saga step: which apply, and which faults force them.
 *
 * Invariants:
 *   C1. The nth saga of a run gets one case or none, which depends only on the seed and n.
 *   C2. Consecutive seeds give the nth saga each case in turn, so a step that any saga of the
 *       workload reaches gets all its cases within 1.5 times as many seeds as there are cases.
 */
import type { System, WireResponse } from 'holdfast/internal'
import type { FaultKind } from '../../kernel/faults/fault.ts'
import type { AllowOptions } from '../../checks/verdict/allow.ts'
import { allowedFaultKinds } from '../../cluster/rolling-deploy.ts'
import { SAGA_CASES, type SagaCase } from './coverage.ts'
import { type DeclaredStep, listDeclaredSteps, mustComplete } from '../../checks/saga-steps.ts'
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
  cancel: { kind: 'saga-cancel', detail: '' },
  holdCall: { kind: 'saga-late-call', detail: '' },
  loseResponse: { kind: 'saga-response-loss', detail: '' },
  crashBefore: { kind: 'saga-crash', detail: ' before' },
  crashAfter: { kind: 'saga-crash', detail: ' after' },
  loseCompensationResponse: { kind: 'saga-response-loss', detail: ' compensation' },
  crashBeforeCompensation: { kind: 'saga-crash', detail: ' before compensation' },
  crashAfterCompensation: { kind: 'saga-crash', detail: ' after compensation' },
}

/** Returns the fault that forces a business error. */
export const refuseWith = (code: string): StepFault => ({
  kind: 'saga-refusal',
  detail: ` ${code}`,
})

const FAULTS_BY_CASE: Readonly<Record<SagaCase, readonly StepFault[]>> = {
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
  readonly exclusions: ReadonlyMap<SagaCase, string>
}

/** The steps of a system's sagas and their cases. It is the same for all seeds. */
export interface SagaTests {
  /** By name, such as `orders:checkout/reserve`. */
  readonly steps: ReadonlyMap<string, TestedStep>
  /** For each saga, the faults of each case as `kind:target`. */
  readonly cases: ReadonlyMap<string, readonly (readonly string[])[]>
}

/** The options of a simulation that decide which cases apply. */
interface CaseOptions extends AllowOptions {
  readonly faults?: readonly FaultKind[]
}

/** Works out the cases of all sagas. */
export async function prepareSagaTests(system: System, options: CaseOptions): Promise<SagaTests> {
  const steps = await Promise.all(
    listDeclaredSteps(system).map(async (declared): Promise<TestedStep> => {
      const { step } = declared
      const refusals = step.kind === 'call' ? await buildRefusals(step) : new Map()
      const exclusions = SAGA_CASES.flatMap((name) => {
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
  const bySaga = Map.groupBy(steps, ({ sagaName }) => sagaName)
  return {
    steps: new Map(steps.map((step) => [step.name, step])),
    cases: new Map(
      [...bySaga].map(([name, own]) => [
        name,
        [
          ...listCases(own),
          ...listCancellations(
            own.filter(({ saga }) => !mustComplete(system, saga)),
            options,
          ),
        ],
      ]),
    ),
  }
}

/** Returns the faults for the nth saga of a run. Every third turn has none. */
export function chooseFaults(
  cases: readonly (readonly string[])[],
  seed: number,
  nth: number,
): readonly string[] {
  const turns = 3 * Math.ceil(cases.length / 2)
  const turn = (seed + turns - 1 + Math.floor(spread(nth) * turns)) % turns
  return turn % 3 === 2 ? [] : (cases[turn - Math.floor(turn / 3)] ?? [])
}

/** The van der Corput sequence 0, 1/2, 1/4, 3/4, …, which spaces any number of sagas evenly. */
function spread(nth: number): number {
  return nth === 0 ? 0 : ((nth % 2) + spread(Math.floor(nth / 2))) / 2
}

/** Returns the name of a fault without its ordinal, such as `saga-crash:orders:checkout/pay after`. */
export function nameFault({ name }: DeclaredStep, { kind, detail }: StepFault): string {
  return `${kind}:${name}${detail}`
}

/** Business errors come first, because they find the most bugs. */
function listCases(steps: readonly TestedStep[]): readonly (readonly string[])[] {
  return SAGA_CASES.flatMap((name) =>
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

function needsRequest(name: SagaCase): boolean {
  return /business-error|lost-response|overtaking/.test(name)
}

function explainInapplicable(
  name: SagaCase,
  { saga, step }: DeclaredStep,
  system: System,
): string | undefined {
  if (name.includes('compensation')) {
    if (mustComplete(system, saga)) return 'its parent would need an operator'
    if (step.phase === 'pivot') return 'the step is the pivot'
    if (step.phase === 'after-pivot') return 'the step is after the pivot'
    if (step.compensation === undefined) return 'the step has no compensation'
    if (step.kind === 'local' && saga.steps.at(-1) === step) return 'the step completes the saga'
  }
  if (step.kind === 'local') return needsRequest(name) ? 'the step is local' : undefined
  if (name === 'business-error' && Object.keys(step.operation.operation.refuses).length === 0)
    return 'the operation declares no business error'
  return undefined
}

function explainDisabled(
  name: SagaCase,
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
