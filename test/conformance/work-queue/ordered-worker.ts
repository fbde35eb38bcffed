/**
 * A worker for `ordered-crashes.system.test.ts`. Each job writes one row, and some fail at first.
 */
import { job, type SqlExecutor, startWorker } from 'holdfast'

interface Input {
  readonly key: string
  readonly n: number
}

interface Item {
  readonly input: Input
  readonly attempt: number
}

const INSERT = `
  insert into effect (key, n)
  select key, n from json_to_recordset($1::text::json) as given(key text, n int)`

async function write(tx: SqlExecutor, items: readonly Item[]): Promise<void> {
  await tx.query(INSERT, [JSON.stringify(items.map(({ input }) => input))])
  if (items.some(({ input, attempt }) => input.n % 397 === 0 && attempt <= 2))
    throw new Error('The first attempts fail.')
}

const options = {
  key: ({ key }: Input) => key,
  ordered: true,
  retry: { maxDelay: '10ms' },
} as const

export const JOBS = [
  job<Input>({
    ...options,
    name: 'single',
    run: ({ input, attempt, complete }) => complete(({ tx }) => write(tx, [{ input, attempt }])),
  }),
  job<Input>({
    ...options,
    name: 'batched',
    batch: { run: ({ items, complete }) => complete(({ tx }) => write(tx, items)) },
  }),
] as const

if (import.meta.main) await startWorker({ jobs: JOBS, lease: '5s' })
