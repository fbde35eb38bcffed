/** Types that an application needs for its own helpers. `npm run check` is the test. */
import {
  connect,
  type Holdfast,
  type JobReference,
  startWorker,
  type WorkflowReference,
} from 'holdfast'
import type { Pool } from 'pg'

export const enqueue = <Input>({ jobs }: Holdfast, job: JobReference<Input>, input: Input) =>
  jobs.enqueue(job, input)

export const start = <Input>(
  { workflows }: Holdfast,
  workflow: WorkflowReference<Input>,
  input: Input,
) => workflows.start(workflow, input)

/** Version 8.6 of `@types/pg` declares no `options`. */
export const acceptsOldPool = (pool: Omit<Pool, 'options'>) => [
  connect({ pool }),
  startWorker({ pool }),
]
