// The client of a vendor that charges cards and sends mail. Replace it with your vendors' SDKs.
export const VENDOR_URL = process.env['VENDOR_URL'] ?? 'https://vendor.example'

/**
 * The vendor acts once for each idempotency key, so a retry after a lost response is safe.
 * A refusal is returned, because it is final. Any other failure is thrown, so that Holdfast retries.
 */
export async function callVendor(
  path: '/charges' | '/mails',
  body: object,
  { idempotencyKey, signal }: { idempotencyKey: string; signal: AbortSignal },
) {
  const response = await fetch(new URL(path, VENDOR_URL), {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'idempotency-key': idempotencyKey },
    body: JSON.stringify(body),
    signal,
  })
  await response.body?.cancel()
  if (response.ok) return 'accepted'
  if (response.status === 402) return 'declined'
  throw new Error(`The vendor responded to ${path} with ${response.status}.`)
}
