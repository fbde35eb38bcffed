/**
 * A command that is given to a service of Holdfast without a network, where the network is not what is measured.
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { ServiceHost } from '#host'

const TRIES_MAX = 50

/** Resolves when it is done. A stall of the machine makes a service refuse for a moment: then it is tried again. */
export async function post(
  { handle }: Pick<ServiceHost, 'handle'>,
  path: string,
  input: unknown,
): Promise<void> {
  const bytes = Buffer.from(JSON.stringify(input))
  for (let tries = 1; ; tries += 1) {
    // oxlint-disable-next-line no-await-in-loop -- one try after the other.
    const { status, body } = await handle({
      method: 'POST',
      path,
      headers: { 'content-type': 'application/json' },
      readBody: async () => bytes,
      signal: new AbortController().signal,
    })
    if (status === 200 || status === 204) return
    const words = new TextDecoder().decode(body)
    if (tries === TRIES_MAX || !words.includes('HF_OVERLOADED')) throw new Error(words)
    // oxlint-disable-next-line no-await-in-loop -- as above.
    await pause(tries)
  }
}
