/**
 * The test cases of a workflow's steps: which apply, which faults force them, and which a seed gets.
 *
 * A workflow declares no steps, so each seed learns them as its runs reach them, and numbers their cases in that order.
 *
 * Invariants:
 *   case-choice-is-per-seed: The choice depends only on what happens in this seed, never on another seed.
 *   every-nth-case-is-forced: A seed forces every nth case, each in the first run that gets there and is not yet
 *     refused or canceled.
 *   consecutive-seeds-shift-cases: Consecutive seeds shift that selection by one, and then double n, from 4 to 64. So
 *     later seeds reach the later steps of a workload with few runs.
 *   first-seeds-use-single-faults: The first four seeds leave out the cases that need two faults, since the others find
 *     the most bugs.
 */
import {
  type EdgeOperation,
  edgeOperations,
  stepGroupOf,
  type System,
  type TelemetryEvent,
  type WireResponse,
} from 'holdfast/internal'
import type { FaultKind } from '../../kernel/faults/fault.ts'
import type { Refusals } from './refusals.ts'

/** What a run reports about itself or about one of its steps. */
export type WorkflowEvent = Extract<TelemetryEvent, { readonly type: 'workflow' }>

/** A fault at a step. `detail` follows the step in the fault's name. */
export interface StepFault {
  readonly kind: FaultKind
  readonly detail: string
}

/** The fault that each case needs. That of a compensation also needs a cancellation. */
export const FAULTS: Readonly<Record<WorkflowCase, StepFault>> = {
  'business-error': { kind: 'workflow-refusal', detail: '' },
  'lost-response': { kind: 'workflow-response-loss', detail: '' },
  'crash-before': { kind: 'workflow-crash', detail: ' before' },
  'crash-after': { kind: 'workflow-crash', detail: ' after' },
  cancel: { kind: 'workflow-cancel', detail: '' },
  compensation: { kind: 'workflow-cancel', detail: '' },
  'overtaking-compensation': { kind: 'workflow-late-call', detail: '' },
  'compensation-lost-response': { kind: 'workflow-response-loss', detail: ' compensation' },
  'compensation-crash-before': { kind: 'workflow-crash', detail: ' before compensation' },
  'compensation-crash-after': { kind: 'workflow-crash', detail: ' after compensation' },
}

const STRIDES = [4, 8, 16, 32, 64]

/** Returns the fault that forces a business error. */
export const refuseWith = (code: string): StepFault => ({
  kind: 'workflow-refusal',
  detail: ` ${code}`,
})

/** The cases, in the order in which they are reported. */
export const WORKFLOW_CASES = [
  'business-error',
  'lost-response',
  'crash-before',
  'crash-after',
  'cancel',
  'compensation',
  'overtaking-compensation',
  'compensation-lost-response',
  'compensation-crash-before',
  'compensation-crash-after',
] as const

/** Something that can happen to a workflow step, and that the simulator forces. */
export type WorkflowCase = (typeof WORKFLOW_CASES)[number]

/** A step of one run, with what the simulator can do to it. */
export interface TestedStep extends Pick<WorkflowEvent, 'target' | 'compensation' | 'isPivot'> {
  readonly kind: WorkflowEvent['kind']
  /** Such as `orders:checkout`. */
  readonly workflow: string
  /** The step's name up to its first colon. */
  readonly group: string
  /** True for a call whose callee declares its compensation. */
  readonly hasDeclaredCompensation: boolean
  /** The responses with which the step may be refused, by code. */
  readonly refusals: ReadonlyMap<string, WireResponse>
  /** The reason for each case that does not apply. */
  readonly exclusions: ReadonlyMap<WorkflowCase, string>
}

/** What decides which cases apply. */
export interface CaseOptions {
  /** All versions that are running. */
  readonly systems: readonly System[]
  readonly allowed: readonly FaultKind[]
  readonly neverRefused: readonly string[]
  readonly refusals: Refusals
}

/** Describes the step that an event reports. `final` says why its run must not be canceled at this point. */
export function learnStep(
  { service, step = '', kind, target, compensation, isPivot, ...event }: WorkflowEvent,
  final: string | undefined,
  options: CaseOptions,
): TestedStep {
  const [workflow, group] = [`${service}:${event.workflow}`, stepGroupOf(step)]
  const operation = findOperation(options.systems, service, target)
  const refusals = options.refusals.get(target ?? '') ?? new Map()
  const explain = (name: WorkflowCase): string | undefined => {
    if (needsCancel(name) && isPivot === true) return 'the step is the pivot'
    if (needsCancel(name) && final !== undefined) return final
    if (name.includes('compensation') && compensation === undefined)
      return 'the step has no compensation'
    if (/business-error|overtaking/.test(name) && kind !== 'call') return 'the step is not a call'
    if (name.includes('lost-response') && !/call|step|transaction/.test(kind ?? ''))
      return 'the step only waits'
    const missing = faultsOf(name).find((each) => !options.allowed.includes(each.kind))
    if (missing !== undefined) return `\`faults\` does not include ${missing.kind}`
    if (name !== 'business-error') return undefined
    if (Object.keys(operation?.operation.refuses ?? {}).length === 0)
      return 'the operation declares no business error'
    if (options.neverRefused.includes(`${workflow}/${group}`))
      return 'the step is listed in `allow.neverRefused`'
    return refusals.size > 0
      ? undefined
      : 'no valid data could be generated for its business errors'
  }
  const exclusions = new Map<WorkflowCase, string>()
  for (const name of WORKFLOW_CASES) {
    const reason = explain(name)
    if (reason !== undefined) exclusions.set(name, reason)
  }
  const undo = findOperation(options.systems, service, compensation)?.operation
  const hasDeclaredCompensation = undo?.kind === 'command' && undo.compensates !== undefined
  const facts = { workflow, group, kind, target, compensation, isPivot, hasDeclaredCompensation }
  return { ...facts, exclusions, refusals: exclusions.has('business-error') ? new Map() : refusals }
}

/** Returns the operation with a name such as `stock.reserve` that a service may call. */
export function findOperation(
  systems: readonly System[],
  service: string,
  name: string | undefined,
): EdgeOperation | undefined {
  return systems
    .flatMap(({ services }) => services.find((each) => each.name === service)?.uses ?? [])
    .flatMap(edgeOperations)
    .find(({ target, operation }) => `${target}.${operation.name}` === name)
}

/** Returns the name of a fault without its run, such as `workflow-crash:orders:checkout/pay after`. */
export function nameFault({ workflow, group }: TestedStep, { kind, detail }: StepFault): string {
  return `${kind}:${workflow}/${group}${detail}`
}

/** A fault that makes a step the last one of its run. */
export interface StepEnding {
  /** Its name in a plan. */
  readonly fault: string
  readonly description: string
}

/** The faults that fail the function of a step for good. Only a plan injects them. */
export const FAILURES: Readonly<Record<'before' | 'after', StepFault>> = {
  before: { kind: 'workflow-refusal', detail: ' before its effect' },
  after: { kind: 'workflow-refusal', detail: ' after its effect' },
}

/** Lists the ways in which the run with this ordinal can end at a step, provided that it can still be compensated. */
export function listEndings(step: TestedStep, ordinal: number): readonly StepEnding[] {
  const run = step.workflow.replace(/^.*:/, '') + (ordinal === 0 ? '' : ` (run ${ordinal + 1})`)
  const subject = `the step '${step.group}' of ${run}`
  const faults = new Map(
    [...step.refusals.keys()].map((code) => [
      refuseWith(code),
      `${subject} is refused with ${code}`,
    ]),
  )
  if (step.kind === 'step' || step.kind === 'transaction')
    faults.set(FAILURES.before, `${subject} fails for good`)
  // A pivot whose outcome is unknown waits for an operator.
  if (step.kind === 'step' && step.isPivot !== true)
    faults.set(FAILURES.after, `${subject} takes effect, but gets no response and fails for good`)
  if (!step.exclusions.has('cancel'))
    faults.set(FAULTS.cancel, `a cancellation arrives at ${subject}`)
  return Array.from(faults, ([fault, description]) => ({
    fault: `${nameFault(step, fault)}#${ordinal}`,
    description,
  }))
}

/** Hands out the cases of one workflow in one seed. */
export class CasePicker {
  readonly #stride: number
  readonly #offset: number
  readonly #known = new Set<string>()
  /** The cases that this seed forces, and that no run has taken yet. */
  readonly #open = new Set<string>()

  constructor(seed: number) {
    const turns = STRIDES.flatMap((stride) =>
      Array.from({ length: stride }, (_, at) => [stride, at]),
    )
    const [stride = 1, offset = 0] = turns.at((seed - 1) % turns.length) ?? []
    this.#stride = stride
    this.#offset = offset
  }

  /** Returns the faults for a run that has reached a step. `chosen` are those that it already has. */
  pick(step: TestedStep, chosen: readonly string[]): readonly string[] {
    const cases = listCases(step).filter(({ length }) => length === 1 || this.#stride > 4)
    for (const name of cases.map(String)) {
      if (!this.#known.has(name) && this.#known.size % this.#stride === this.#offset)
        this.#open.add(name)
      this.#known.add(name)
    }
    const isEnded = chosen.some((each) => /^workflow-(?:refusal|cancel):/.test(each))
    const faults =
      (isEnded ? undefined : cases.find((each) => this.#open.delete(String(each)))) ?? []
    // After a crash, only the journal can tell the next worker that a canceled call needs its compensation.
    const addsCrash =
      this.#stride > 4 &&
      step.kind === 'call' &&
      !step.exclusions.has('crash-after') &&
      String(faults) === nameFault(step, FAULTS.cancel)
    return addsCrash ? [...faults, nameFault(step, FAULTS['crash-after'])] : faults
  }
}

function listCases(step: TestedStep): readonly (readonly string[])[] {
  return WORKFLOW_CASES.filter((name) => !step.exclusions.has(name))
    .flatMap((name) =>
      name === 'business-error'
        ? [...step.refusals.keys()].map((code) => [refuseWith(code)])
        : [faultsOf(name)],
    )
    .map((faults) => faults.map((fault) => nameFault(step, fault)))
}

function needsCancel(name: WorkflowCase): boolean {
  return name === 'cancel' || name.includes('compensation')
}

function faultsOf(name: WorkflowCase): readonly StepFault[] {
  const { kind } = FAULTS[name]
  return needsCancel(name) && kind !== FAULTS.cancel.kind
    ? [FAULTS.cancel, FAULTS[name]]
    : [FAULTS[name]]
}
