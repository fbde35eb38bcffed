/**
 * Finds the folder that has Holdfast's own modules.
 */

import { join } from 'node:path'

/** `src` in a checkout. In the published package it is `dist`, and this code is in `dist/chunks`. */
export const MODULE_ROOT: string = join(
  import.meta.filename,
  import.meta.filename.endsWith('.ts') ? '../../../..' : '../..',
)
