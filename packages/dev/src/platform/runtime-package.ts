/** The name under which Holdfast's runtime is installed. */
import { posix } from 'node:path'

/** It is derived from a module path, because publishing adds the scope to those, but not to the bare word. */
export const RUNTIME_PACKAGE: string = posix.dirname('holdfast/package.json')
