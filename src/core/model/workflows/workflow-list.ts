/**
 * Checks the workflows of one worker, and subscribes it to the events that they wait for.
 */
import { describeMissingRun } from '../jobs/job.ts'
import { invalidDeclaration } from '../options.ts'
import { subscribe, type Subscription } from '../subscription.ts'
import { eventSourcesOf, type Workflow } from './workflow.ts'

/** Checks a service's `workflows`. @throws HF_DECLARATION_INVALID */
export function assertWorkflowsBelong(
  where: string,
  service: string,
  workflows: readonly Workflow[],
): void {
  for (const [index, { name, storedName, job, run }] of workflows.entries()) {
    if (run === undefined) throw invalidDeclaration(where, describeMissingRun('workflow', name))
    if ((job.service ?? service) !== service)
      throw invalidDeclaration(where, `workflow '${name}' is declared for '${job.service}'`)
    if (workflows.findIndex((each) => each.name === name) !== index)
      throw invalidDeclaration(where, `two workflows are named '${name}'`)
    const other = workflows.find(
      (each) => each.name !== name && [each.name, each.storedName].includes(storedName),
    )
    if (other !== undefined)
      throw invalidDeclaration(
        where,
        `the workflows '${name}' and '${other.name}' both use the name '${storedName}'. ` +
          'Keep one of them. For a rewrite, let it choose between the two functions with `w.since`',
      )
  }
}

/** Marks the subscriptions to events that workflows wait for, and adds the missing ones. */
export function withWorkflowSubscriptions(
  subscriptions: readonly Subscription[],
  workflows: readonly Workflow[],
): readonly Subscription[] {
  const awaited = new Map(workflows.flatMap(eventSourcesOf).map((each) => [nameOf(each), each]))
  const missing = [...awaited]
    .filter(([name]) => !subscriptions.some((each) => nameOf(each) === name))
    .map(([, { event, shardBy }]) =>
      Object.assign(
        subscribe(event, () => {}),
        shardBy && { shardBy },
      ),
    )
  return [...subscriptions, ...missing].map((each) =>
    awaited.has(nameOf(each)) ? Object.assign({ isAwaitedByWorkflow: true }, each) : each,
  )
}

function nameOf({ event }: Pick<Subscription, 'event'>): string {
  return `${event.contract}.${event.name}`
}
