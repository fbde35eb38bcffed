/**
 * Lowers the limits of a cycle, so that a test reaches them with a few steps.
 */
import type { TestContext } from 'node:test'
import { CYCLE_MAX } from '../../../src/core/workflows/journal-size.ts'

const REAL = { ...CYCLE_MAX }

/** The limits apply until the test ends, or calls this again. */
export function setLimits(
  t: TestContext,
  limits: Partial<Record<keyof typeof CYCLE_MAX, number>>,
): void {
  Object.assign(CYCLE_MAX, REAL, limits)
  t.after(() => void Object.assign(CYCLE_MAX, REAL))
}
