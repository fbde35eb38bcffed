/**
 * Loads features on demand. Unlike `features/index.ts`, this folder does not import them all.
 */
export { listLoadedFeatures, loadFeatures } from './load-features.ts'
