/**
 * Maps the result of a shipping call to an HTTP response, independently of the web framework. An
 * error response includes the error's `effect`, which tells the client whether the carrier may have
 * acted and therefore whether a retry is safe.
 */
import { isHoldfastError } from 'holdfast'

export interface ShopResponse {
  readonly status: number
  readonly body: object
}

export async function toResponse(work: Promise<object>): Promise<ShopResponse> {
  try {
    return { status: 200, body: await work }
  } catch (error) {
    if (!isHoldfastError(error)) return { status: 500, body: { error: 'internal error' } }
    const { code, effect } = error
    return { status: code === 'HF_INPUT_INVALID' ? 400 : 503, body: { error: code, effect } }
  }
}
