/**
 * Upcasts an event payload to the version that the consumer's contract declares.
 *
 * Producers and consumers are deployed separately, and messages can wait across deploys. An older
 * payload must still be readable. A newer payload is valid too, and has to wait until the consumer
 * is upgraded.
 *
 * Invariants:
 *   handlers-get-their-own-version: A handler only ever receives a payload in the version that its own contract
 *     declares.
 *   newer-versions-never-dead-letter: A newer version is rejected with HF_EVENT_VERSION_UNSUPPORTED, which never
 *     dead-letters a message.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import type { Event, NamedOperation } from '../../model/event.ts'
import type { Envelope } from './envelope.ts'

/**
 * Returns the payload converted to the declared version.
 *
 * @throws HF_EVENT_VERSION_UNSUPPORTED, HF_EVENT_INVALID (effect none)
 */
export function upcastPayload(
  { edge, event, payload, version = 1 }: Envelope,
  declared: NamedOperation<Event>,
): unknown {
  if (version > declared.version) {
    throw new HoldfastError('HF_EVENT_VERSION_UNSUPPORTED', {
      edge,
      detail: `${event} has version ${version}, but this release supports versions up to ${declared.version}`,
    })
  }
  // The payload is copied because a failed event is stored again, and an upcaster or a transform
  // may modify its argument.
  let current: unknown = JSON.parse(JSON.stringify(payload ?? null))
  for (let step = version; step < declared.version; step += 1) {
    const upcast = declared.upcast[step]
    if (upcast === undefined) throw createMissingUpcasterError(event, step, declared.version)
    current = upcast(current)
  }
  return current
}

function createMissingUpcasterError(
  event: string,
  version: number,
  targetVersion: number,
): HoldfastError {
  return new HoldfastError('HF_EVENT_INVALID', {
    detail: `${event} has version ${version}, and there is no upcaster from that version toward version ${targetVersion}`,
    fix: `Declare \`upcast: { ${version}: (old) => … }\` on the event, then redrive the dead letter.`,
  })
}
