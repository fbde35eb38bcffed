/**
 * Opens workflows in the transactions of a worker, and connects them to the runs in progress.
 */
import { GroupCommit } from '../queue/group-commit.ts'
import type { Wakeup } from '../base/async/wakeup.ts'
import { assert } from '../base/errors/assert.ts'
import { heapLimitBytes } from '../base/world/heap.ts'
import type { Executor } from '../db/connection.ts'
import { frameworkExecutor } from '../db/framework-schema.ts'
import type { Transaction } from '../db/database.ts'
import type { DeliveredEvent } from '../runtime/handler-hooks.ts'
import { placementOf, type Runtime } from '../runtime/runtime.ts'
import { canStart } from '../runtime/work.ts'
import { eventSourcesOf, type Workflow } from '../model/workflows/workflow.ts'
import type { Job } from '../model/jobs/job.ts'
import type { Rows } from '../model/executor.ts'
import type { WorkflowReference } from '../model/workflows/workflow-client.ts'
import { currentActor, currentContext, currentPrincipal } from '../telemetry/context.ts'
import type { JobEngine } from '../jobs/engine.ts'
import { isDueSoon } from '../jobs/enqueue.ts'
import { isForRunOfTenant, storeEvent } from './send-event.ts'
import type { RunAccess } from './run-access.ts'
import { JournalCache } from './journal-cache.ts'
import { JournalMemory } from './journal-memory.ts'
import { SAVE_GROUP } from './store.ts'
import { workflowValues } from './values.ts'
import { admitRelease } from './releases.ts'
import { quoteOwner } from '../model/worker-name.ts'

const { checkIdentifier, invalidValue } = workflowValues

/** The share of the heap for large journals. Reading one briefly needs as much again. */
const HEAP_RATIO = 1 / 3

/** The workflows of one database. A run is identified by its `id` in `hf.job`. */
export class WorkflowEngine {
  readonly jobs: JobEngine
  readonly groupCommit: GroupCommit
  readonly journals: JournalCache = new JournalCache()
  readonly memory: JournalMemory = new JournalMemory(heapLimitBytes() * HEAP_RATIO)
  readonly #context: Runtime
  #startId: string | undefined
  /** The waits in progress. Each belongs to a request in flight. */
  readonly #waits = new Map<string, Set<Wakeup>>()

  constructor(context: Runtime, jobs: JobEngine) {
    this.#context = context
    this.jobs = jobs
    this.groupCommit = new GroupCommit(context.database, SAVE_GROUP)
  }

  /** The ID under which the start of this process is recorded (`starts.ts`). */
  get startId(): string | undefined {
    return this.#startId
  }

  /** Refuses a release that cannot continue the stored runs, and otherwise records its start. */
  async admitRelease(): Promise<void> {
    this.#startId = await admitRelease(this.#context)
  }

  /** Call it when this process has written to a run's output stream. */
  onOutput(id: string): void {
    this.jobs.watched.onChanged(id)
    for (const each of this.#context.hooks ?? []) each.onRunOutput?.(id)
  }

  /** Opens a workflow for the current principal in a transaction of `context`. @throws HF_WORKFLOW_INVALID */
  open(context: Runtime, tx: Transaction, reference: WorkflowReference): RunAccess {
    const access = openWorkflow(context, frameworkExecutor(tx), reference)
    const subject = { service: context.work.name, workflow: reference.name, step: undefined }
    const traceId = currentContext()?.trace.traceId
    const onChange: RunAccess['onChange'] = (change, ids, detail) =>
      tx.afterCommit(() => {
        if (change !== undefined)
          for (const id of ids)
            context.onTelemetry({ type: 'workflow', ...subject, id, change, detail, traceId })
        if (change === 'started') this.jobs.announce(access.workflow.job.name)
        else this.jobs.announceToRunning(access.workflow.job.name)
      })
    const onDelayed: RunAccess['onDelayed'] = ({ inMs, atMs }) => {
      if (isDueSoon(inMs, atMs, context.world.clock))
        tx.afterCommit(() => this.jobs.announceDueSoon(access.workflow.job.name))
    }
    const query = async <Row>(
      text: string,
      params: readonly unknown[] = [],
    ): Promise<Rows<Row>> => {
      const [rows] = await tx.frameworkQueryAll<Row>([{ text, params, isPlannedOnce: true }])
      assert(rows !== undefined, 'each statement has a result')
      return rows
    }
    return { ...access, onChange, onDelayed, plannedOnce: { ...access.executor, query } }
  }

  /** Wakes the requests that wait for a run that this process has ended or parked. */
  onEnded(id: string): void {
    for (const wakeup of this.#waits.get(id) ?? []) wakeup.signal()
    this.onOutput(id)
  }

  /** Stores an event for the runs that it names. A tenant from the payload counts only if the principal has none. */
  async deliver(context: Runtime, tx: Transaction, delivered: DeliveredEvent): Promise<void> {
    const {
      subscription,
      envelope,
      context: { principal, tenant: emittedFor },
    } = delivered
    const { contract, name } = subscription.event
    const stored = {
      payload: JSON.stringify(envelope.payload ?? null),
      version: envelope.version ?? 1,
    }
    // The functions were declared for this event's payload.
    const payload = delivered.event as never
    for (const workflow of context.work.workflows)
      for (const source of eventSourcesOf(workflow)) {
        if (source.event.contract !== contract || source.event.name !== name) continue
        const id = source.id(payload)
        if (id === undefined) continue
        const runId = checkIdentifier(id, `the ID for ${contract}.${name}`)
        const named = principal?.tenant ?? source.tenant?.(payload)
        const accessFor = (tenant: string | undefined): RunAccess => ({
          ...this.open(context, tx, workflow),
          principal: tenant === undefined ? undefined : { tenant },
        })
        let tenant: string | undefined
        if (named !== undefined && named !== null)
          tenant = checkIdentifier(named, `the tenant for ${contract}.${name}`)
        else if (named === undefined && emittedFor !== undefined)
          tenant = (await isForRunOfTenant(accessFor(emittedFor), runId)) ? emittedFor : undefined
        const target = { id: runId, isWithoutTenant: named === null }
        await storeEvent(accessFor(tenant), target, { ...stored, type: source.type })
      }
  }

  /** Signals `wakeup` when this process ends the run. Returns a function that stops watching. */
  watch(id: string, wakeup: Wakeup): () => void {
    const waits = this.#waits.get(id) ?? new Set()
    this.#waits.set(id, waits.add(wakeup))
    return () => {
      waits.delete(wakeup)
      if (waits.size === 0) this.#waits.delete(id)
    }
  }
}

const UNLISTED_FIX =
  'Add the workflow to `workflows`. Check that the first argument is the result of `workflow`.'

/** @throws HF_WORKFLOW_INVALID if the worker may not start one of these workflows. */
export function assertDeclared({ work }: Runtime, jobs: readonly Job[]): void {
  const other = jobs.find((job) => !canStart(work, job))
  if (other === undefined) return
  throw invalidValue(
    `'${other.workflow ?? other.name}' is not in the \`workflows\` of ${quoteOwner(work.name)}`,
    { fix: UNLISTED_FIX },
  )
}

function openWorkflow(
  context: Runtime,
  executor: Executor,
  reference: WorkflowReference,
): RunAccess {
  const { work } = context
  const placement = placementOf(context)
  // Only `workflow` creates references.
  const workflow = reference as Workflow
  if (workflow.job === undefined || !canStart(work, workflow.job))
    throw invalidValue(
      `'${reference.name}' is not in the \`workflows\` of ${quoteOwner(work.name)}`,
      { fix: UNLISTED_FIX },
    )
  placement.assertHasKey(context, workflowValues, 'workflows')
  const principal = currentPrincipal()
  return {
    workflow,
    executor,
    keyring: context.keyring,
    principal: currentActor(),
    place: placement.checkNewJob(context, workflow.job, principal, workflowValues),
    onChange() {},
  }
}
