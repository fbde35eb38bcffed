/**
 * The prefix that separates the systems on one broker.
 */
import type { System } from '../../services/model/system.ts'

/** Returns the default prefix of a system's topics and keys. */
export function defaultBrokerPrefix({ name }: System): string {
  return `holdfast-${name.replaceAll(/[^\w-]/g, '_')}`
}
