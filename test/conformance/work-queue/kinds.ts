/**
 * The kinds of work that have to follow the rules.
 */
import { jobDriver } from '../../core/jobs/driver.ts'
import { workflowDriver } from '../../core/workflows/driver.ts'
import type { Driver } from './driver.ts'

export const KINDS: readonly Driver[] = [jobDriver(), workflowDriver]
