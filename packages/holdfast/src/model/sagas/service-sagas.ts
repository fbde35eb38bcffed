/**
 * Connects a service with its sagas: checks that they belong to it, and subscribes it to the events
 * that they wait for.
 */
import { type Edge, edgeOperations } from '../edge.ts'
import type { Job } from '../jobs/job.ts'
import { flattenSteps } from './saga-builder.ts'
import { invalidDeclaration } from '../options.ts'
import { type Saga, sagaOperations, sagaSignals } from './saga.ts'
import { subscribe, type Subscription } from '../subscription.ts'

/** Checks a service's `sagas`. @throws HF_DECLARATION_INVALID */
export function assertSagasBelong(
  service: string,
  sagas: readonly Saga[],
  uses: readonly Edge[],
  jobs: readonly Job[],
): void {
  const declared = new Set(uses.flatMap(edgeOperations))
  const problems = sagas.flatMap((saga, index) => [
    ...(saga.service === service ? [] : [`saga '${saga.name}' is declared for '${saga.service}'`]),
    ...(sagas.findIndex(({ name }) => name === saga.name) === index
      ? []
      : [`two sagas are named '${saga.name}'`]),
    ...findChildProblems(saga, [...sagas, ...jobs]),
    ...sagaOperations(saga)
      .filter((each) => !declared.has(each))
      .map(
        ({ target, operation }) =>
          `saga '${saga.name}' calls '${target}.${operation.name}' over an edge that is not in \`uses\``,
      ),
  ])
  if (problems.length > 0) throw invalidDeclaration(`service '${service}'`, problems.join('; '))
}

function findChildProblems(parent: Saga, declared: readonly (Saga | Job)[]): readonly string[] {
  return flattenSteps(parent.steps).flatMap((step) => {
    if (!('child' in step)) return []
    const subject = `the child '${step.child.name}' of saga '${parent.name}'`
    const child = declared.find((each) => each === step.child)
    if (child === undefined) return `${subject} is not in \`sagas\` or \`jobs\``
    if (!step.isCompensated || !('steps' in child)) return []
    if (child.repeatWhile !== undefined || child.steps.some(({ phase }) => phase === 'pivot'))
      return `${subject} has a pivot or repeats, so it cannot be undone. Set \`compensate: false\`, or start it after the parent's pivot`
    return child.retentionMs > parent.timeoutMs
      ? []
      : `${subject} needs a \`retention\` that is longer than the parent's \`timeout\``
  })
}

/** Marks the subscriptions to events that sagas wait for, and adds the missing ones. */
export function withSagaSubscriptions(
  subscriptions: readonly Subscription[],
  sagas: readonly Saga[],
): readonly Subscription[] {
  const awaited = new Map(sagas.flatMap(sagaSignals).map((each) => [nameOf(each), each]))
  const missing = [...awaited]
    .filter(([name]) => !subscriptions.some((each) => nameOf(each) === name))
    .map(([, { event, shardBy }]) =>
      Object.assign(
        subscribe(event, () => {}),
        shardBy && { shardBy },
      ),
    )
  return [...subscriptions, ...missing].map((each) =>
    awaited.has(nameOf(each)) ? Object.assign({ isAwaitedBySaga: true }, each) : each,
  )
}

function nameOf({ event }: Pick<Subscription, 'event'>): string {
  return `${event.contract}.${event.name}`
}
