/**
 * Attaches workflows to the core. The worker of the jobs claims the runs, and measures and limits them.
 */
import { assert } from '../base/errors/assert.ts'
import type { Feature } from '../../services/host/service-extension.ts'
import { handlesSharedEvents } from '../../services/model/worker-system.ts'
import { jobsFeature } from '../jobs/feature.ts'
import { WORKFLOW_OPERATIONS } from './admin-operations.ts'
import { admitRelease } from './releases.ts'
import { WorkflowAttempt } from './run.ts'
import { workflowRuntimeOf } from './runtime.ts'
import { withStoredNames } from './stored-names.ts'
import { WORKFLOW_MIGRATIONS } from './tables.ts'

/** Durable workflows. */
export const workflowsFeature: Feature = {
  name: 'workflows',
  isUsedBy: ({ service }) => service.workflows.length > 0 || handlesSharedEvents(service),
  requires: [jobsFeature],
  migrations: WORKFLOW_MIGRATIONS,
  bucketTables: ['workflow_event', 'workflow_event_key', 'workflow_output', 'workflow_step'],
  shardTables: ['workflow_release', 'workflow_start'],
  operations: withStoredNames(WORKFLOW_OPERATIONS),
  attach(context) {
    const runtime = workflowRuntimeOf(context)
    runtime.jobs.createRunAttempt = (options) => {
      const workflow = context.service.workflows.find(({ name }) => name === options.job.workflow)
      assert(workflow !== undefined, 'a service has the jobs of its own workflows')
      return new WorkflowAttempt(options, workflow, runtime)
    }
    return {
      hooks: runtime.hooks,
      createWorker: () => ({
        async verify() {
          runtime.startId = await admitRelease(context)
        },
        start() {},
        async stop() {},
      }),
    }
  },
}
