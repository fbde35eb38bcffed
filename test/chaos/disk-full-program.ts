/**
 * Runs the market example on a small disk, fills the disk, and then frees it. `disk-full.system.test.ts`
 * starts this program in a separate mount namespace, with the path of a small tmpfs as the first
 * argument.
 *
 * The program prints its observations as one line of JSON and makes no assertions.
 */
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { staffToken } from '../support/market-tokens.ts'
import { Market } from './market-process.ts'
import { waitForFinalStatus } from './order-status.ts'

const TRIES_MAX = 2_000
const MEGABYTE = 1_048_576

const [disk = ''] = process.argv.slice(2)
const market = await Market.open({}, disk)
const acknowledged: string[] = []

try {
  market.start()
  await market.ready()
  await place('before')
  await fill(join(disk, 'filler'))
  const rejected = await placeUntilRejected()
  const livenessStatus = (await fetch(new URL('/livez', market.origin))).status
  await rm(join(disk, 'filler'))
  const retryStatus = await placeUntilAccepted(rejected.key)
  const signal = AbortSignal.timeout(60_000)
  const finalStatuses = await Promise.all(
    acknowledged.map((id) => waitForFinalStatus(market.origin, id, signal)),
  )
  const exitCode = await market.stop()
  process.stdout.write(
    `${JSON.stringify({ rejected, livenessStatus, retryStatus, finalStatuses, exitCode })}\n`,
  )
} finally {
  await market.close()
}

/** Fills the disk to the last kilobyte. */
async function fill(path: string): Promise<void> {
  for (const bytes of [MEGABYTE, 1_024]) {
    for (let full = false; !full;) {
      full = await writeFile(path, Buffer.alloc(bytes), { flag: 'a' }).then(
        () => false,
        () => true,
      )
    }
  }
}

async function place(key: string): Promise<{ readonly status: number; readonly text: string }> {
  const response = await fetch(new URL('/orders', market.origin), {
    method: 'POST',
    headers: {
      authorization: `Bearer ${staffToken()}`,
      'content-type': 'application/json',
      'idempotency-key': key,
    },
    body: JSON.stringify({ sku: 'apple', quantity: 1 }),
  })
  const text = await response.text()
  if (response.status === 202) acknowledged.push(String(JSON.parse(text).orderId))
  return { status: response.status, text }
}

async function placeUntilRejected(): Promise<{ key: string; status: number; text: string }> {
  for (let tries = 0; tries < TRIES_MAX; tries += 1) {
    const key = `full-${tries}`
    const response = await place(key)
    if (response.status !== 202) return { key, ...response }
  }
  return { key: '', status: 202, text: 'the disk never became full' }
}

async function placeUntilAccepted(key: string): Promise<number> {
  for (let tries = 0; tries < 60; tries += 1) {
    const { status } = await place(key)
    if (status === 202) return status
    await pause(500)
  }
  return 503
}
