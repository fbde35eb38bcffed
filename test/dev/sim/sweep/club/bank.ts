/** A client on top of a helper that all calls share. */
async function send(method: string, path: string, key?: string): Promise<void> {
  await Promise.resolve('an access token') // The callers are no longer on the stack after this.
  const headers = key === undefined ? {} : { 'idempotency-key': key }
  const { ok } = await fetch(`https://bank.example${path}`, { method, headers })
  if (!ok) throw new Error('The bank has failed.')
}

export const bank = {
  charge: (key?: string) => send('POST', '/charges', key),
  readRates: () => send('GET', '/rates'),
}
