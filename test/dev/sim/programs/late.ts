/**
 * An unmodified program that exports its request listener but listens only after a startup delay.
 */
import { createServer, type RequestListener } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'

let isPrepared = false

/** Exported as such programs usually do for their own tests. */
export const app: RequestListener = (_request, response) => {
  response.end(String(isPrepared))
}

async function main(): Promise<void> {
  await delay(300)
  isPrepared = true
  createServer(app).listen(80)
}

void main()
