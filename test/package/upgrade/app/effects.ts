/** The effects by which the test judges: requests to the vendor, and rows. No constraint hides a duplicate. */
import { schedule } from 'holdfast'

/** Either 'previous' or 'current'. */
export const release = process.env.RELEASE

/** Outlasts the vendor's outage. */
export const PATIENT = { maxAttempts: 1_000, maxDelay: '3s' }

/** Sends a request, which `fault` affects while the vendor is down for this order. */
export async function send(order, what, key, fault = 'none') {
  const query = new URLSearchParams({ order, what, key, fault })
  const response = await fetch(`${process.env.VENDOR_URL}/send?${query}`, { method: 'POST' })
  if (!response.ok) throw new Error('The vendor is down.')
}

export async function isVendorUp(order) {
  return (await fetch(`${process.env.VENDOR_URL}/status?order=${order}`)).ok
}

export async function write(tx, order, what) {
  await tx.query('insert into public.effect values ($1, $2, $3)', [order, what, release])
}

export async function writeSlot(tx, name, slot) {
  await tx.query('insert into public.slot values ($1, $2, $3)', [name, slot, release])
}

export function everySlot(name) {
  const run = ({ tx, scheduledAt }) => writeSlot(tx, name, scheduledAt)
  return schedule({ name, cron: '*/5 * * * * *', missed: 'all', run })
}
