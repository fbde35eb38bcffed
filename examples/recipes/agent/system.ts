/**
 * Serves the agent in `workflow.ts`. Only the user who started a task can watch it and approve its actions.
 */
import { requirePrincipal, service, system } from 'holdfast/services'
import { watchWorkflow } from 'holdfast/http'
import { jwt } from 'holdfast/jwt'
import { agent } from './contract.ts'
import { database, model } from './dependencies.ts'
import { task } from './workflow.ts'

const agentService = service(agent, database, {
  dependencies: [model],
  workflows: [task],
  authenticate: jwt(),
  authorize: {
    start: 'authenticated',
    watch: 'authenticated',
    status: 'authenticated',
    decide: 'authenticated',
  },
  handlers: {
    async start({ workflows, input }) {
      await workflows.start(task, input)
      return watchWorkflow(task, input.id)
    },
    async watch({ workflows, input, principal, refuse }) {
      const run = await workflows.get(task, input.id)
      if (run?.startedBy !== requirePrincipal(principal).id) return refuse.notFound({})
      return watchWorkflow(task, input.id)
    },
    async status({ workflows, input, principal, refuse }) {
      const run = await workflows.get(task, input.id)
      if (run?.startedBy !== requirePrincipal(principal).id) return refuse.notFound({})
      return { status: run.status, turns: run.progress?.done ?? 0 }
    },
    async decide({ workflows, input: { id, ...decision }, principal, refuse }) {
      const run = await workflows.get(task, id)
      if (run?.startedBy !== requirePrincipal(principal).id) return refuse.notFound({})
      return void (await workflows.send(task, id, 'decision', decision))
    },
  },
})

export const recipe = system('agent', { services: [agentService] })
