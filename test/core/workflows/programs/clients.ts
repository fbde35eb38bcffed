/**
 * Starts, informs, cancels and reads runs and jobs as an application does, and records the answers.
 */
import assert from 'node:assert/strict'
import { createWorkflowWriter } from '../../../../src/core/client/workflow-verbs.ts'
import type { Job } from '../../../../src/core/model/jobs/job.ts'
import type { WorkflowWriter } from '../../../../src/core/model/workflows/workflow-client.ts'
import type { declareRelease } from './application.ts'
import type { Platform } from './faults.ts'
import type { Ledger } from './ledger.ts'
import { createJobWriter } from '../../../../src/core/client/job-verbs.ts'
import { operatorStore } from '../../../../src/core/jobs/store.ts'
import { type Action, isJobKind, runOf } from './program.ts'

/** The last release, as code outside the workers has it. */
export type Deployment = ReturnType<typeof declareRelease> &
  Pick<Platform, 'database' | 'world' | 'keyring'>

/** Opens a run for its tenant. `holdfast.in` is not deterministic, because it spaces notifications in real time. */
export function openRun(
  { database, service, workflowOf, keyring }: Deployment,
  ledger: Ledger,
  path: string,
) {
  const [tenant = '', ...rest] = path.split('/')
  const workflow = workflowOf(ledger.runs.get(path) ?? assert.fail(`${path} is not a run`))
  const access = { workflow, principal: { id: 'ann', tenant }, keyring, onChange() {} }
  const workflows: WorkflowWriter = createWorkflowWriter(
    (_, work) =>
      database.transaction({ timeoutMs: 60_000 }, (executor) => work({ ...access, executor })),
    (_, work) => work({ ...operatorStore(database, keyring), tenant, declared: service.jobs }),
  )
  return { workflows, workflow, id: rest.join('/') }
}

/** Opens the job of an effect for its tenant. */
export function openJob(
  { database, service, world, jobs, keyring }: Deployment,
  ledger: Ledger,
  path: string,
) {
  const [tenant = ''] = path.split('/')
  const { via } = ledger.effectAt(path)
  // `job` returns a `Job`, and its type hides that from applications.
  const job = (isJobKind(via) ? jobs[via] : assert.fail(`${path} is not a job`)) as Job &
    typeof jobs.job
  const access = { job, world, principal: { id: 'ann', tenant }, keyring, onChange() {} }
  const writer = createJobWriter(
    (_, work) =>
      database.transaction({ timeoutMs: 60_000 }, (executor) => work({ ...access, executor })),
    (_, work) => work({ ...operatorStore(database, keyring), tenant, declared: service.jobs }),
  )
  return { jobs: writer, job }
}

async function actOnJob(deployment: Deployment, ledger: Ledger, { kind }: Action): Promise<void> {
  const [path = ''] = ledger.statements.keys()
  const { jobs, job } = openJob(deployment, ledger, path)
  const id = ledger.notes('started')[0]?.value
  if (kind === 'start')
    ledger.add({ kind: 'started', path, value: (await jobs.enqueue(job, path)).id })
  else if (id !== undefined)
    ledger.add({ kind: 'canceled', path, value: await jobs.cancel(job, id) })
}

/** Performs one action. */
export async function act(deployment: Deployment, ledger: Ledger, action: Action): Promise<void> {
  if (ledger.program.isJob) return actOnJob(deployment, ledger, action)
  const { kind, number, target } = action
  const waiting = [...ledger.statements].flatMap(([path, each]) =>
    each.kind === 'wait' ? runOf(path) : [],
  )
  const paths = {
    start: [ledger.root],
    cancel: [...ledger.runs.keys()],
    approval: waiting,
    hold: waiting,
  }[kind]
  const path = paths[target % paths.length]
  if (path === undefined) return
  const { workflows, workflow, id } = openRun(deployment, ledger, path)
  if (kind === 'start') {
    const { isNew } = await workflows.start(workflow, {
      id,
      run: JSON.stringify(ledger.program.run),
      cycle: 0,
      seen: {},
      memo: 'old',
    })
    ledger.add({ kind: 'started', path, value: isNew ? 'new' : 'known' })
  } else if (kind === 'cancel') {
    ledger.add({ kind: 'canceled', path, value: await workflows.cancel(workflow, id) })
  } else {
    const idempotencyKey = `${kind}:${number}`
    const answer = await workflows.send(workflow, id, kind, { number }, { idempotencyKey })
    ledger.add({ kind: 'sent', path, value: `${idempotencyKey} ${answer}` })
  }
}
