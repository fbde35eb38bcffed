/** The client process of the transfer benchmarks. Arguments: the server's port, and optionally the key that signs tokens. */
import assert from 'node:assert/strict'
import { Pool } from 'undici'
import { runCallers } from '../method/callers.ts'
import { serve } from '../method/child.ts'
import { signTokens } from './production.ts'
import { sendTransfer } from './request.ts'
import { INITIAL_BALANCE, nthTransfer, type Transfer } from './workload.ts'

const [, , port = '', signingKey] = process.argv
const pool = new Pool(`http://127.0.0.1:${port}`)
const tokens = signingKey === undefined ? undefined : await signTokens(signingKey)
const failed: Transfer[] = []

// A subject that returns the wrong response must not be measured.
await sendFirst()
let sent = 1

serve({
  callFor(callers = 1, ms = 0) {
    const endMs = performance.now() + ms
    return runCallers(sendNext, callers, () => performance.now() >= endMs)
  },

  /** Retries the failed transfers and sends one duplicate. Returns the number of distinct transfers. */
  async finish() {
    for (const input of failed.splice(0)) await sendTransfer(pool, input, tokens)
    await sendFirst()
    return { sent }
  },
})

async function sendFirst(): Promise<void> {
  assert.deepEqual(await sendTransfer(pool, nthTransfer(0), tokens), {
    balance: INITIAL_BALANCE - 1,
  })
}

async function sendNext(): Promise<void> {
  const input = nthTransfer(sent)
  sent += 1
  try {
    await sendTransfer(pool, input, tokens)
  } catch (error) {
    if (failed.push(input) === 1) console.error(`  first failed transfer: ${String(error)}`)
    throw error
  }
}
