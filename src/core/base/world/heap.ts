/**
 * The memory that this process may use.
 */
import { getHeapStatistics } from 'node:v8'

/** Node.js derives it from the memory of the machine or the container, unless `--max-old-space-size` sets it. */
export function heapLimitBytes(): number {
  return getHeapStatistics().heap_size_limit
}
