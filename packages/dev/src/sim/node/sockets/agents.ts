/**
 * Gives each simulated process its own connection pool in every `http.Agent`.
 *
 * The global agents, and those of shared packages, outlive processes and runs. With one pool, a
 * process would be handed the keep-alive socket of another, or wait for a socket of a dead one.
 */
import { Agent, ClientRequest } from 'node:http'
import { currentExecutionContext } from '../../kernel/current-process.ts'
import type { Patch } from '../patch/patch.ts'
import { reportNetworkAccess } from './network-access.ts'
import { patchInProcess } from './node-api.ts'

const createPool = (): Record<string, unknown> => ({
  sockets: Object.create(null),
  freeSockets: Object.create(null),
  requests: Object.create(null),
  totalSocketCount: 0,
})

const partitionedAgents = new WeakSet<Agent>()

/** Returns the patch for agents. */
export function agentPatches(): readonly Patch[] {
  return [
    patchInProcess(Agent.prototype, 'addRequest', (owner, agent, args, real) => {
      // A pooled socket is written to later, when the stack no longer shows the caller.
      if (args[0] instanceof ClientRequest) reportNetworkAccess(owner, args[0].host, args[0].path)
      if (!partitionedAgents.has(agent)) partition(agent)
      return Reflect.apply(real, agent, args)
    }),
  ]
}

/** Outside the simulation, the agent keeps the pool that it had. */
function partition(agent: Agent): void {
  partitionedAgents.add(agent)
  const outside = createPool()
  const pools = new WeakMap<object, Record<string, unknown>>()
  const currentPool = (): Record<string, unknown> => {
    const context = currentExecutionContext()
    if (context === undefined) return outside
    return pools.getOrInsertComputed(context, () => createPool())
  }
  for (const key of Object.keys(outside)) {
    outside[key] = Reflect.get(agent, key)
    Object.defineProperty(agent, key, {
      get: () => currentPool()[key],
      set: (value: unknown) => {
        currentPool()[key] = value
      },
    })
  }
}
