/**
 * Binds an idempotency key to one bucket, so that it cannot run on two shards.
 *
 * A key that is reused with another shard key reaches another inbox, which has never seen it. The
 * first use therefore records its bucket in the bucket that the idempotency key itself hashes to.
 * That record is an inbox row, so it moves and expires like the others.
 *
 * Invariants:
 *   key-binds-to-one-bucket: Of two requests with one idempotency key and different buckets, at most one runs, provided
 *     that the shard with the record is available.
 *   unavailable-binding-fails-open: If that shard is unavailable, the request runs and the omission is reported.
 *     Otherwise one shard's outage would fail commands on all shards. Retries are deduplicated either way.
 *   generated-keys-need-no-binding: A key that Holdfast has generated belongs to one input, so it needs no record.
 */
import { createHash } from 'node:crypto'
import type { ServiceContext } from '../context/service-context.ts'
import { HoldfastError, isHoldfastError } from '../../core/base/errors/error.ts'
import type { Claim } from '../../core/transaction/inbox.ts'
import { inboxId, inboxKind } from '../../core/transaction/inbox-id.ts'
import { reportError } from '../../core/telemetry/report-error.ts'
import { operationNameOf, type RequestContext } from './types.ts'

/** The part of the remaining time that the record may take. */
const DEADLINE_RATIO = 0.5

/** A shard that is down, or cannot write. A lock timeout or a cut-over is not an outage. */
const OUTAGE = /^HF_DB_(UNREACHABLE|TIMEOUT|READ_ONLY|FULL|NO_QUORUM|COMMIT_UNKNOWN)$/

/** Returns true if the claim of this request must be bound before the request runs (generated-keys-need-no-binding). */
export function needsBinding({ bucket }: ServiceContext, { origin }: Claim): boolean {
  return bucket !== undefined && origin !== 'generated' && origin !== 'transient'
}

/** @throws HF_IDEMPOTENCY_KEY_MISMATCH (effect none) if the key is bound to another bucket. */
export async function bindKey(
  { shards, bucket, service, onTelemetry }: ServiceContext,
  incoming: RequestContext,
  { scope, id, origin }: Claim,
): Promise<void> {
  if (shards === undefined || bucket === undefined) return
  const digest = createHash('sha256').update(`${scope}\0${id}`).digest()
  const home = digest.readUInt16BE(0) % shards.sharding.buckets
  const timeoutMs = incoming.deadline.remainingMs() * DEADLINE_RATIO
  try {
    const binding = {
      home,
      id: inboxId(`${scope}:#bucket`, id),
      kind: inboxKind(scope, origin),
      bucket,
    }
    if ((await shards.bindKey(binding, timeoutMs)) === bucket) return
  } catch (cause) {
    if (!isHoldfastError(cause) || !OUTAGE.test(cause.code)) throw cause
    const error = new HoldfastError(cause.code, {
      detail: `the request ran without a check that its idempotency key was not used with another shard key: ${cause.detail}`,
      cause,
    })
    reportError({ work: service, onTelemetry }, operationNameOf(incoming), error, {
      traceId: incoming.trace.traceId,
    })
    return
  }
  throw new HoldfastError('HF_IDEMPOTENCY_KEY_MISMATCH', {
    detail: `the key '${id}' was first used with a different shard key`,
  })
}
