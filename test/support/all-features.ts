/**
 * For tests that use a feature's tables without starting a service that declares it.
 */
import { ALL_TABLES } from '../../src/serve/extensions.ts'

/** The options with which `migrate` creates the tables of every feature. */
export const ALL_FEATURES = { features: ALL_TABLES.map((each) => ({ ...each, isUsed: true })) }
