/**
 * Keeps Node.js from warning the user about an experimental or deprecated API that only the simulator uses.
 */
import { mainRealm } from 'holdfast/internal'

/** Runs synchronous `work`, and discards the warnings that it causes. */
export function withoutWarnings<T>(work: () => T): T {
  const host = mainRealm().process
  const warn: unknown = Reflect.get(host, 'emitWarning')
  Reflect.set(host, 'emitWarning', () => {})
  try {
    return work()
  } finally {
    Reflect.set(host, 'emitWarning', warn)
  }
}
