/** The directories that the benchmarks depend on. */
import { join } from 'node:path'

/** The root of the repository. */
export const ROOT = join(import.meta.dirname, '..', '..')

/** The packages of the previous release, once a benchmark has extracted them. */
export const PREVIOUS_PACKAGES_DIR: string = join(ROOT, '.holdfast', 'packages-0.4')

/** The separate npm project that contains the libraries Holdfast is compared with. */
export const PEERS_DIR = join(ROOT, 'bench', 'peers')
