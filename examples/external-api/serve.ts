/** Runs the shop with OAuth credentials for the provider. */
import { type IssuedCredentials, serve } from 'holdfast/services'
import { z } from 'zod'
import { shop } from './system.ts'

const Token = z.object({ access_token: z.string(), expires_in: z.number() })

/** Exchanges the client's ID and secret for a token. Holdfast caches it, and asks for another when it must. */
async function fetchToken(providerUrl: string, signal: AbortSignal): Promise<IssuedCredentials> {
  const response = await fetch(`${providerUrl}/oauth/token`, {
    method: 'POST',
    headers: { authorization: `Basic ${btoa('shop:only-for-this-example')}` },
    body: new URLSearchParams({ grant_type: 'client_credentials' }),
    signal,
  })
  const token = Token.parse(await response.json())
  return {
    headers: { authorization: `Bearer ${token.access_token}` },
    expiresInMs: token.expires_in * 1_000,
  }
}

export async function serveShop(
  providerUrl: string,
  environment: Readonly<Record<string, string | undefined>>,
): ReturnType<typeof serve> {
  return serve(shop, {
    environment: { ...environment, HOLDFAST_URL_PROVIDER: providerUrl },
    externalCredentials: { provider: ({ signal }) => fetchToken(providerUrl, signal) },
  })
}
