/**
 * A naive payments handler that does not validate its input and returns stack traces to the client.
 */

/** A row that the handler wrote. */
export interface ChargeRow {
  readonly orderId: unknown
  readonly cents: unknown
}

/** Handles one request. `written` represents the table. */
export async function handleNaively(
  written: ChargeRow[],
  body: string | Uint8Array,
): Promise<string> {
  try {
    const text = typeof body === 'string' ? body : new TextDecoder().decode(body)
    const { orderId, cents } = JSON.parse(text)
    written.push({ orderId, cents })
    return JSON.stringify({ authId: `a${written.length}` })
  } catch (error) {
    return error instanceof Error ? (error.stack ?? '') : String(error)
  }
}
