/**
 * Decides what a repeated request gets from the inbox row of its key.
 */
import { HoldfastError } from '../base/errors/error.ts'
import type { Claim, InboxRecord } from './inbox.ts'
import { ERASED_RESPONSE } from './erased-responses.ts'
import { hasSameInput } from './encrypted-records.ts'

/** Holds a command's response, which is either new or replayed from the inbox. */
export interface CommandResponse {
  readonly status: number
  readonly body: string
  readonly isReplayed: boolean
}

/** Returns the response to replay. @throws HF_IDEMPOTENCY_KEY_CANCELLED, _ERASED or _MISMATCH */
export function toStoredResponse(record: InboxRecord, keyClaim: Claim): CommandResponse {
  // This check comes first, because a tombstone has no fingerprint.
  if (record.state !== 'done') {
    throw new HoldfastError('HF_IDEMPOTENCY_KEY_CANCELLED', {
      detail: `the key '${keyClaim.id}' is ${record.state}`,
    })
  }
  if (record.status === ERASED_RESPONSE.status && record.body?.startsWith(ERASED_RESPONSE.prefix)) {
    throw new HoldfastError('HF_IDEMPOTENCY_KEY_ERASED', {
      detail: `the key '${keyClaim.id}' has been used, and its response was erased`,
    })
  }
  if (!hasSameInput(record.fingerprint, keyClaim)) {
    throw new HoldfastError('HF_IDEMPOTENCY_KEY_MISMATCH', {
      detail: `the key '${keyClaim.id}' was first used with a different input`,
    })
  }
  return { status: record.status ?? 200, body: record.body ?? '', isReplayed: true }
}
