/**
 * Compares a sample of the snapshots with their events, because a release's name can be used again for other code,
 * and `evolve` can depend on more than its arguments.
 *
 * After a difference, the process neither reads nor writes snapshots of that stream type. If it replaced them,
 * the sample of the next process could consist of correct ones, while others are still stale.
 */
import { isSameData } from '../../../core/model/serialization/same-data.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { findDatabaseError } from '../../../core/db/sqlstate.ts'
import type { Stream } from '../declarations/stream.ts'
import { reportError } from '../../../core/telemetry/report-error.ts'
import { fold, type Folded, type FoldOptions } from './fold.ts'
import type { StreamScope } from './placement.ts'
import { fingerprintOf } from './snapshot.ts'
import { keyParams, readPage, type StreamTransaction } from './store.ts'
import type { StreamKey } from './stored-event.ts'

/** A process checks this many streams of each type, and none with more events. */
const SAMPLE = { streams: 20, events: 5_000 }

/** For each process and stream type: the streams that were checked, or the finding. */
const samples = new WeakMap<object, Map<Stream, Set<string> | 'stale'>>()

/** True if this process has found a wrong snapshot of the stream type. */
export function hasStaleSnapshots({ world }: StreamScope, stream: Stream): boolean {
  return samples.get(world)?.get(stream) === 'stale'
}

/** Like `fold`. If the stream is in the sample, the state is that of its events. */
export async function foldAndCheck(
  scope: StreamScope,
  tx: StreamTransaction,
  key: StreamKey,
  options: FoldOptions,
): Promise<Folded> {
  const { stream } = key
  const fingerprint = hasStaleSnapshots(scope, stream) ? undefined : fingerprintOf(scope, stream)
  const cached = await fold(tx, key, { ...options, fingerprint })
  if (cached.eventsRead === cached.version || cached.version > SAMPLE.events) return cached
  const byStream = samples.get(scope.world) ?? new Map<Stream, Set<string> | 'stale'>()
  const checked = byStream.get(stream) ?? new Set()
  const name = keyParams(key).join('\0')
  if (checked === 'stale' || checked.size >= SAMPLE.streams || checked.has(name)) return cached
  samples.set(scope.world, byStream.set(stream, checked.add(name)))
  let whole: Folded
  try {
    whole = await fold(tx, key, { upTo: cached.version })
  } catch (error) {
    // The snapshot may be all that keeps the stream readable.
    if (findDatabaseError(error) !== undefined) throw error
    reportError(scope, `snapshot ${stream.name}`, error)
    return cached
  }
  if (isSameData(whole.state, cached.state)) return cached
  // An erasure between the two reads also explains a difference, and it appends an event.
  if ((await readPage(tx, key, { upTo: 0 })).currentVersion !== cached.version) checked.delete(name)
  else if (!hasStaleSnapshots(scope, stream)) {
    byStream.set(stream, 'stale')
    const detail = `a snapshot of a stream '${stream.name}' differs from its events, so this process no longer uses snapshots for such streams`
    const fix =
      'Give each release its own HOLDFAST_RELEASE, and check that `evolve` depends only on its arguments.'
    const error = new HoldfastError('HF_STREAM_INVALID', { detail, fix })
    reportError(scope, `snapshot ${stream.name}`, error)
  }
  return whole
}
