/**
 * Derives idempotency keys for the commands that a handler calls without passing a key.
 *
 * A handler that runs again after a crash repeats its calls. With new random keys, a card that was
 * charged before the crash would be charged again. Each key is therefore a hash of values that are
 * the same in both runs: the handler's claim, the request, and the number of identical requests
 * earlier in the run.
 *
 * Invariants:
 *   repeated-runs-derive-same-keys: A repeated run produces the same keys for the same requests, in any order.
 *   identical-calls-get-distinct-keys: No two calls of a command in one run have the same key, so two identical orders
 *     remain two orders.
 *   compensation-gets-its-command-key: The nth call of a compensation gets the key of the nth call of its command with
 *     that input. A compensation's handler runs under the original's claim, so this also holds between the prepare
 *     phases of the two.
 *   shared-keys-stay-shared-downstream: A run on behalf of another principal does not repeat a call's effect. If users
 *     share the handler's key, they must share the keys of the commands that it calls.
 *   named-principals-get-distinct-keys: Calls that name different principals never share a key. The callee does not
 *     scope a generated key by principal.
 *   secret-inputs-get-slow-hashes: The callee stores the key, so the key of an input with a guessable secret is a slow
 *     hash.
 *   transience-follows-the-handler: A key is transient only if the handler's own key is, because a repeated run repeats
 *     the call.
 *   resumable-runs-need-explicit-keys: A run that can resume from a checkpoint cannot count its identical requests, so
 *     the second one needs an explicit key.
 *
 * Rejected: using only the call's sequence number, which changes when concurrent calls are
 * reordered.
 */
import { createHash } from 'node:crypto'
import { ownerOf } from '../../core/runtime/principal.ts'
import type { CallOptions } from '../model/call.ts'
import type { EdgeOperation } from '../model/edge.ts'
import { IDEMPOTENCY_SCOPES } from '../../core/model/principal.ts'
import { invalidDeclaration } from '../../core/model/options.ts'
import type { Claim } from '../../core/transaction/inbox.ts'
import { slowHashSync } from '../../core/transaction/fingerprint.ts'
import { canonicalJson } from '../../core/model/serialization/json.ts'
import { captureForKey } from '../../core/model/serialization/serialize.ts'
import { holdsSecret } from '../../core/model/serialization/secrets.ts'
import { withInternalOptions } from './internal-options.ts'

/** Derives the idempotency keys for one run of a handler. */
export class IdempotencyKeyDeriver {
  readonly #claim: Claim
  /** The number of occurrences of each request. The map is created on first use. */
  #counts: Map<string, number> | undefined

  /** The claim identifies the request or event that the handler is processing. */
  constructor(claim: Claim) {
    this.#claim = claim
  }

  /**
   * Returns the call's options, with a derived idempotency key if the command needs one and the
   * caller passed none.
   */
  withKey({ target, operation }: EdgeOperation, input: unknown, options: CallOptions): CallOptions {
    if (options.principal === undefined) this.#assertSharedAsWidely({ target, operation })
    const needsKey = operation.kind === 'command' && operation.idempotencyKey === 'from-caller'
    if (!needsKey || options.idempotencyKey !== undefined) return options
    // Undeclared fields are not sent and may differ between runs, so they must not change the key.
    const sent = captureForKey(operation.input, input, 'external input')
    // An invalid input needs no key, because the `input` stage will reject the call.
    if (sent.issues !== undefined) return options
    const { name, compensates } = operation
    const owner = options.principal === undefined ? '' : ` for ${ownerOf(options.principal)}`
    const request = `${target}.${compensates ?? name} ${canonicalJson(sent.json)}${owner}`
    const counter = compensates === undefined ? request : `undo ${request}`
    this.#counts ??= new Map()
    const occurrence = (this.#counts.get(counter) ?? 0) + 1
    if (occurrence > 1 && this.#claim.isResumable === true) {
      throw invalidDeclaration(
        `call to ${target}.${name}`,
        'a job with checkpoints has sent this input before, and could not tell the two calls apart after it resumes. Pass an `idempotencyKey` with each of them',
      )
    }
    const { scope, id, origin, isCompensation = false } = this.#claim
    const isUnmatched = compensates !== undefined && occurrence > (this.#counts.get(request) ?? 0)
    // No call can have had this key, so the `key` stage must reject the compensation.
    if (isUnmatched && !isCompensation) return options
    this.#counts.set(counter, occurrence)
    const hashInput = JSON.stringify([scope, id, request, occurrence])
    const digest = holdsSecret(operation.input, sent.json)
      ? slowHashSync(hashInput, id)
      : createHash('sha256').update(hashInput).digest()
    const idempotencyKey = digest.toString('hex')
    const internal = { isKeyGenerated: true, isKeyTransient: origin === 'transient' }
    return withInternalOptions({ ...options, idempotencyKey }, internal)
  }

  /** @throws HF_DECLARATION_INVALID if the call would break `shared-keys-stay-shared-downstream`. */
  #assertSharedAsWidely({ target, operation }: Omit<EdgeOperation, 'policy'>): void {
    const { sharedBy } = this.#claim
    if (sharedBy === undefined || operation.kind !== 'command') return
    const { keyed, acceptsPrincipal, idempotencyScope = 'principal' } = operation
    if (!keyed || acceptsPrincipal !== true) return
    if (IDEMPOTENCY_SCOPES.indexOf(idempotencyScope) >= IDEMPOTENCY_SCOPES.indexOf(sharedBy)) return
    throw invalidDeclaration(
      `call to ${target}.${operation.name}`,
      `its idempotencyScope is '${idempotencyScope}', but the calling command's is '${sharedBy}', so a retry by another user would repeat it. Widen its scope, or pass the same \`principal\` on every run`,
    )
  }
}
