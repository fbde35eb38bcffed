// Stands in for the vendor in development, in the test and in the sweep.
import { VENDOR_URL } from './vendor-api.ts'

/** Declines a charge above $500. Calls `onEffect` once for each charge or mail that it carries out. */
export function createFakeVendor(onEffect: (effect: string) => void = () => {}) {
  const keys = new Set<string>()
  return {
    async fetch(request: Request) {
      const body: { cents?: number } = Object(await request.json())
      if ((body.cents ?? 0) > 50_000) return new Response(null, { status: 402 })
      const key = request.headers.get('idempotency-key') ?? crypto.randomUUID()
      if (!keys.has(key)) onEffect(`${new URL(request.url).pathname} ${JSON.stringify(body)}`)
      keys.add(key)
      return new Response(null, { status: 201 })
    },
  }
}

/** Makes `fetch` send the requests for the vendor to a fake. */
export function installFakeVendor(onEffect: (effect: string) => void) {
  const vendor = createFakeVendor(onEffect)
  const realFetch = fetch
  globalThis.fetch = (input, init) => {
    const request = new Request(input, init)
    const isForVendor = new URL(request.url).origin === new URL(VENDOR_URL).origin
    return isForVendor ? vendor.fetch(request) : realFetch(request)
  }
}
