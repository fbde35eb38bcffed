/** The two tenants of the `neighbor` benchmark. They run outside the process that is measured. */
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'

/** Each tenant sends requests at this rate, which is its quota. */
export const REQUESTS_PER_SECOND = 50

/** Returns a time in ms that all processes share. */
export const nowMs = (): number => performance.timeOrigin + performance.now()

/** Returns the duration of the request in ms, or `undefined` if it failed. */
export async function add(
  origin: string,
  tenant: 'acme' | 'evil',
  count: number,
): Promise<number | undefined> {
  const sentMs = nowMs()
  const title = tenant === 'evil' ? 'too long for the subscriber' : 'fine'
  const added = Array.from({ length: count }, () => ({ id: randomUUID(), title, sentMs }))
  const response = await fetch(`${origin}/notes`, {
    method: 'POST',
    headers: { authorization: `Bearer ${tenant}`, 'content-type': 'application/json' },
    body: JSON.stringify({ notes: added, isSlow: tenant === 'evil' }),
  })
  await response.arrayBuffer()
  return response.ok ? nowMs() - sentMs : undefined
}

/** Sends requests at a fixed rate, without waiting for their responses. */
export async function load(
  durationMs: number,
  send: () => Promise<number | undefined>,
): Promise<(number | undefined)[]> {
  const intervalMs = 1_000 / REQUESTS_PER_SECOND
  const times = Array.from(
    { length: durationMs / intervalMs },
    (_, n) => (n + Math.random()) * intervalMs,
  )
  return Promise.all(times.map((ms) => sleep(ms).then(send)))
}
