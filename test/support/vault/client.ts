/** Sends single requests to the internal port of `vault`, without retries. */

/** Calls an operation with an item's ID. */
export async function callVault(
  origin: string,
  operation: string,
  id: string,
): Promise<{ readonly ok: boolean; readonly body: string }> {
  const response = await fetch(`${origin}/vault/${operation}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'holdfast-deadline-ms': '30000' },
    body: JSON.stringify({ id }),
  })
  return { ok: response.ok, body: await response.text() }
}

/** Returns the body of `/readyz`. */
export async function readReadiness(origin: string): Promise<string> {
  return (await fetch(`${origin}/readyz`)).text()
}
