/**
 * For tests that use a feature's tables without starting a service that declares it.
 */
import { FEATURES } from '../../packages/holdfast/src/serve/extensions.ts'

/** The options with which `migrate` creates the tables of every feature. */
export const ALL_FEATURES = { features: FEATURES.map((each) => ({ ...each, isUsed: true })) }
