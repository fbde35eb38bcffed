/**
 * Decrypts what a claim has returned, before an attempt sees it. The journal of a run is decrypted when it is read.
 */
import type { Keyring } from '../encryption/keyring.ts'
import { decrypt, isUnreadable, placeOf } from '../encryption/values.ts'
import { isCiphertext } from '../encryption/ciphertext.ts'
import type { AttemptOptions, ClaimedJob } from './attempt.ts'
import { proposalPlace } from './proposals.ts'

/** Returns `undefined` if nothing is encrypted. With `unreadable`, the attempt must leave the job to another worker. */
export function decryptClaimed(
  keyring: Keyring | undefined,
  claimed: ClaimedJob,
): Pick<AttemptOptions, 'claimed' | 'unreadable'> | undefined {
  const { name, input, checkpoint, context, uniqueKey } = claimed
  const { proposal } = context
  const isEncrypted =
    isCiphertext(input ?? '') ||
    isCiphertext(checkpoint ?? '') ||
    isCiphertext(proposal?.result ?? '')
  if (!isEncrypted) return undefined
  const place = placeOf(keyring, claimed)
  try {
    const result = decrypt(proposalPlace(keyring, name), 'proposal', proposal?.result) ?? ''
    return {
      claimed: {
        ...claimed,
        input: decrypt(place, 'input', input, context.schedule ?? uniqueKey?.split('!')[0]),
        checkpoint: decrypt(place, 'checkpoint', checkpoint),
        context: proposal ? { ...context, proposal: { ...proposal, result } } : context,
      },
    }
  } catch (error) {
    if (isUnreadable(error)) return { claimed, unreadable: error }
    throw error
  }
}
