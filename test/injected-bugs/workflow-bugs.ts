/**
 * Bugs in the workflow engine that the simulator must find.
 */
import type { Bug, Patch } from './bug.ts'
import { patch } from './workflow-mutants.ts'

function workflowBug(name: string, description: string, ...patches: readonly Patch[]): Bug {
  return { name, description, folder: 'test/injected-bugs/systems/orders', patches }
}

export const workflowBugs: readonly Bug[] = [
  workflowBug(
    'unstable-step-key',
    'The idempotency key of a call depends on the worker that sends it.',
    patch(
      'run.ts',
      'deriveKey(workflow.storedName, runId, start,',
      'deriveKey(owner, runId, start,',
    ),
  ),
  workflowBug(
    'unfenced-cancel',
    'A run is saved although its worker has not seen its cancellation.',
    patch('store.ts', '(job.cancel_reason is not null) = ${', '(false) <= ${'),
  ),
  workflowBug(
    'journal-after-commit',
    'A transaction commits, and the journal is saved afterward.',
    patch('run.ts', 'this.#statementsOf(save, form),\n    }', '[] }'),
    patch(
      'run.ts',
      'if (prepared !== undefined) return',
      'if (prepared !== undefined && (await this.#write(prepared.save))) return',
    ),
  ),
  workflowBug(
    'compensation-after-call',
    'A call and its compensation are recorded only after the call has returned.',
    patch(
      'stored-journal.ts',
      'recentEntries.map(',
      "recentEntries.filter((each) => each.step.state !== 'running' || each.isPivot).map(",
    ),
  ),
]
