/**
 * Lists the saga steps that have effects, which are calls and local transactions.
 */
import {
  type CallStep,
  flattenSteps,
  type Job,
  type LocalStep,
  ON_COMPENSATED,
  REPEAT_WHILE,
  type Saga,
  stepJobName,
  type System,
} from 'holdfast/internal'

/** A call or a local step, with the saga that declares it. */
export interface DeclaredStep {
  /** Such as `orders:checkout/reserve`. */
  readonly name: string
  /** Such as `orders:checkout`. */
  readonly sagaName: string
  readonly saga: Saga
  readonly step: CallStep | LocalStep
}

/** Lists the calls and local steps of all sagas, in the order of their declaration. */
export function listDeclaredSteps({ services }: System): readonly DeclaredStep[] {
  return services
    .flatMap(({ sagas }) => sagas)
    .flatMap((saga) => {
      const sagaName = `${saga.service}:${saga.name}`
      return flattenSteps(saga.steps)
        .filter((step) => step.kind === 'call' || step.kind === 'local')
        .map((step) => ({ name: `${sagaName}/${step.name}`, sagaName, saga, step }))
    })
}

/** Lists the names under which the errors of a saga's functions are reported. */
export function listSagaHandlers({ services }: System): readonly string[] {
  return services
    .flatMap(({ sagas }) => sagas)
    .flatMap(({ service, name, steps, repeatWhile }) =>
      [
        ...flattenSteps(steps).map((step) => step.name),
        ON_COMPENSATED,
        ...(repeatWhile ? [REPEAT_WHILE] : []),
      ].map((step) => `${service}:${name}/${step}`),
    )
}

/** True if a saga can wait for this child when it cannot compensate, so a cancellation would leave it stuck. */
export function mustComplete(system: System, child: Saga | Job): boolean {
  const { sagas = [] } = system.services.find(({ name }) => name === child.service) ?? {}
  return sagas.some((saga) =>
    flattenSteps(saga.steps).some((step) => {
      if (child.name === stepJobName(saga.name, step.name, true)) return true
      const isParent =
        'child' in step
          ? step.child === child
          : child.name === stepJobName(saga.name, step.name, false)
      return isParent && (step.phase !== 'before-pivot' || mustComplete(system, saga))
    }),
  )
}

/** Removes the loop indexes from the path of a step, such as `reserve[2]`. */
export function withoutIndexes(path: string): string {
  return path.replace(/(?:\[\d+\])+$/, '')
}
