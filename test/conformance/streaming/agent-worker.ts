/**
 * The worker of the agent recipe. Its model says the program's argument, and waits for a message at each `|`.
 */

import { once } from 'node:events'
import { model, reply } from '../../../examples/recipes/agent/model.ts'

async function* speak(): AsyncGenerator<string> {
  for (const word of process.argv[2]?.split(' ') ?? [])
    if (word === '|') await once(process, 'message')
    else yield `${word} `
}

model.doStream = async () => reply(speak())
await import('../../../examples/recipes/agent/worker.ts')
