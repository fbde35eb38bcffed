/**
 * In-memory PGlite instances that can be snapshotted and restored in milliseconds.
 */
export { openPgliteMemory } from './in-memory.ts'
export { withLateOptimization } from './late-optimization.ts'
