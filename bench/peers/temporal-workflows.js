/** The workflows of the `workflows` benchmark. Temporal bundles this file and runs it in a sandbox. */
import { proxyActivities } from '@temporalio/workflow'

const STEPS = ['a', 'b', 'c']

const { insert, call } = proxyActivities({ startToCloseTimeout: '1 minute' })

export async function local(id) {
  for (const step of STEPS) await insert(id, step)
}

export async function calls(id) {
  for (const step of STEPS) await call(id, step)
}
