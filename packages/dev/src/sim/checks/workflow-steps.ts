/**
 * Lists the workflow steps that have effects, which are calls and local transactions.
 */
import {
  type CallStep,
  type Job,
  type LocalStep,
  ON_COMPENSATED,
  type Workflow,
  type System,
} from 'holdfast/internal'

/** A call or a local step, with the workflow that declares it. */
export interface DeclaredStep {
  /** Such as `orders:checkout/reserve`. */
  readonly name: string
  /** Such as `orders:checkout`. */
  readonly workflowName: string
  readonly workflow: Workflow
  readonly step: CallStep | LocalStep
}

/** Lists the calls and local steps of all workflows, in the order of their declaration. */
export function listDeclaredSteps({ services }: System): readonly DeclaredStep[] {
  return services
    .flatMap(({ workflows }) => workflows)
    .flatMap((workflow) => {
      const workflowName = `${workflow.service}:${workflow.name}`
      return flattenSteps(workflow.steps)
        .filter((step) => step.kind === 'call' || step.kind === 'local')
        .map((step) => ({ name: `${workflowName}/${step.name}`, workflowName, workflow, step }))
    })
}

/** Lists the names under which the errors of a workflow's functions are reported. */
export function listWorkflowHandlers({ services }: System): readonly string[] {
  return services
    .flatMap(({ workflows }) => workflows)
    .flatMap(({ service, name, steps, repeatWhile }) =>
      [
        ...flattenSteps(steps).map((step) => step.name),
        ON_COMPENSATED,
        ...(repeatWhile ? [REPEAT_WHILE] : []),
      ].map((step) => `${service}:${name}/${step}`),
    )
}

/** True if a workflow can wait for this child when it cannot compensate, so a cancellation would leave it stuck. */
export function mustComplete(system: System, child: Workflow | Job): boolean {
  const { workflows = [] } = system.services.find(({ name }) => name === child.service) ?? {}
  return workflows.some((workflow) =>
    flattenSteps(workflow.steps).some((step) => {
      if (child.name === stepJobName(workflow.name, step.name, true)) return true
      const isParent =
        'child' in step
          ? step.child === child
          : child.name === stepJobName(workflow.name, step.name, false)
      return isParent && (step.phase !== 'before-pivot' || mustComplete(system, workflow))
    }),
  )
}

/** Removes the loop indexes from the path of a step, such as `reserve[2]`. */
export function withoutIndexes(path: string): string {
  return path.replace(/(?:\[\d+\])+$/, '')
}
