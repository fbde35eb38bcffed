/**
 * Gives handlers the `workflows` object, and passes the events that a workflow waits for to its runs.
 */
import type { Executor } from '../db/connection.ts'
import { whenVisible } from '../db/distribution.ts'
import { frameworkExecutor } from '../db/framework-schema.ts'
import { openReadStore } from '../jobs/engine.ts'
import type { WithStore } from '../jobs/store.ts'
import type { WorkflowWriter } from '../model/workflows/workflow-client.ts'
import { watchWith } from '../operate/search/waits.ts'
import type { WriteScope } from '../runtime/handler-hooks.ts'
import { lazyObject } from '../runtime/lazy.ts'
import type { HandlerHooks, Runtime } from '../runtime/runtime.ts'
import { captureContext } from '../telemetry/context.ts'
import { assertDeclared, type WorkflowEngine } from '../workflows/engine.ts'
import { workflowValues } from '../workflows/values.ts'
import {
  createWorkflowReader,
  createWorkflowWait,
  createWorkflowWriter,
  type WithWorkflow,
} from './workflow-verbs.ts'

/** Adds `workflows` to handlers. Its functions act for the current operation, wherever they are called. */
export function createWorkflowHooks(engine: WorkflowEngine): HandlerHooks {
  return {
    openWriteScope: (context, scope) => ({
      members: { workflows: lazyObject(() => openWriter(engine, context, scope)) },
    }),
    openReadScope: (context, tx, onIndirectRead) => ({
      workflows: createWorkflowReader(
        captureContext()(toRead(context, frameworkExecutor(tx), onIndirectRead)),
      ),
    }),
    openPrepareScope: (context, { abort, bind, onIndirectRead }) => ({
      workflows: lazyObject(() => {
        const withStore = bind(toRead(context, context.database, onIndirectRead))
        const wait = createWorkflowWait(withStore, () => ({
          world: context.world,
          abort,
          watch(key, wakeup, isEndOnly) {
            // The engine needs no notifications, but knows only the runs of this process.
            const stops = [
              engine.watch(key[2], wakeup),
              watchWith(engine.jobs.feed)(key, wakeup, isEndOnly),
            ]
            return () => {
              for (const stop of stops) stop()
            }
          },
        }))
        return { ...createWorkflowReader(withStore), wait: bind(wait) }
      }),
    }),
    afterEvents: async (context, tx, events) => {
      for (const each of events)
        if (each.subscription.isAwaitedByWorkflow === true) await engine.deliver(context, tx, each)
    },
  }
}

function openWriter(
  engine: WorkflowEngine,
  context: Runtime,
  { tx, bind, track }: WriteScope,
): WorkflowWriter {
  const withWorkflow: WithWorkflow = async (workflow, work) =>
    work(engine.open(context, tx, workflow))
  const withStore: WithStore = async (jobs, work) => {
    assertDeclared(context, jobs)
    return work(engine.jobs.openStore(context, tx, workflowValues))
  }
  const visible: WithStore = bind((jobs, work) =>
    track(whenVisible(context.database, withStore(jobs, work))),
  )
  return createWorkflowWriter(
    bind((workflow, work) => track(withWorkflow(workflow, work))),
    bind((jobs, work) => track(withStore(jobs, work))),
    visible,
  )
}

function toRead(context: Runtime, executor: Executor, onIndirectRead?: () => void): WithStore {
  return async (jobs, work) => {
    assertDeclared(context, jobs)
    const store = openReadStore(context, executor, workflowValues)
    return whenVisible(context.database, work(store)).finally(onIndirectRead)
  }
}
