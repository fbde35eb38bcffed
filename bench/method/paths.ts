/** The directories that the benchmarks depend on. */
import { join } from 'node:path'

/** The root of the repository. */
export const ROOT = join(import.meta.dirname, '..', '..')

/** The runtime package of the previous release, once a benchmark has extracted it. */
export const PREVIOUS_PACKAGE_DIR = join(ROOT, '.holdfast', 'holdfast-0.4')

/** The separate npm project that contains the libraries Holdfast is compared with. */
export const PEERS_DIR = join(ROOT, 'bench', 'peers')
