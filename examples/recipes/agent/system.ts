/**
 * A loop of up to 200 calls to a model's SDK, which waits for a person whenever the model asks it to.
 */
import { command, contract, dependency, event, workflow, service, sql, system } from 'holdfast'
import { z } from 'zod'

const Task = z.object({ id: z.string() })
const Next = z.enum(['continue', 'ask', 'finish'])

export const agent = contract('agent', {
  start: command({ input: Task, idempotencyKey: ({ id }) => id }),
  approve: command({ input: Task }),
  approved: event({ payload: Task }),
})

/** What the model says, and what it wants to do next. */
export interface Reply {
  readonly text: string
  readonly next: z.infer<typeof Next>
}

export const model = dependency('model', () => ({
  reply: async (_history: readonly { text: string }[], _signal: AbortSignal): Promise<Reply> => ({
    text: 'Done.',
    next: 'finish',
  }),
}))

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

// The history is in a table, because each step rewrites the workflow's state.
const task = workflow(agent, database, {
  name: 'task',
  state: Task.extend({ next: Next.default('continue') }),
  id: ({ id }) => id,
  timeout: '14d',
  steps: (steps) =>
    steps.repeat('turns', { max: 200, until: ({ state }) => state.next === 'finish' }, (turn) =>
      turn
        .run('think', async ({ id, read, use, signal, complete }) => {
          const select = 'select text from messages where task_id = $1 order by turn'
          const { rows } = await read((tx) => tx.query<{ text: string }>(select, [id]))
          const { text, next } = await use(model).reply(rows, signal)
          return complete(async ({ tx }) => {
            await tx.query('insert into messages values ($1, $2, $3)', [id, rows.length, text])
            return { next }
          })
        })
        .waitFor('approval', agent.approved, {
          if: ({ state }) => state.next === 'ask',
          id: ({ id }) => id,
          timeout: '3d',
        }),
    ),
})

const agentService = service(agent, database, {
  dependencies: [model],
  workflows: [task],
  handlers: {
    start: async ({ workflows, input }) => void (await workflows.start(task, input)),
    approve: ({ emit, input }) => emit.approved(input),
  },
})

export const recipe = system('agent', { services: [agentService] })
