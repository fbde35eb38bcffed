/** The HTTP request with which every subject of the transfer benchmarks is called. */
import type { Dispatcher } from 'undici'
import { ownerOf, PATH, type Transfer } from './workload.ts'

/**
 * Sends a transfer and returns the response. With `tokens`, it calls as the owner of the accounts, and otherwise as
 * another service.
 *
 * @throws unless the status is 200
 */
export async function sendTransfer(
  pool: Dispatcher,
  input: Transfer,
  tokens?: readonly string[],
): Promise<unknown> {
  const sender =
    tokens === undefined
      ? { 'holdfast-caller': 'bench' }
      : { authorization: `Bearer ${tokens[ownerOf(input)]}` }
  const { statusCode, body } = await pool.request({
    method: 'POST',
    path: PATH,
    headers: { 'content-type': 'application/json', ...sender },
    body: JSON.stringify(input),
  })
  if (statusCode !== 200) throw new Error(`Status ${statusCode}: ${await body.text()}`)
  return body.json()
}
