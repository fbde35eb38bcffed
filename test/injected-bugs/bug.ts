/**
 * Types for injected bugs. A bug is a correct system plus small source patches that break it.
 *
 * The patches are applied while Node loads each module (`inject.ts`), and files on disk never change.
 * This works for the framework as well as the examples. Running the same system without the patches
 * shows that the simulator reports no false positives.
 */

/** A text replacement in a source file. */
export interface Patch {
  /** Relative to the repository root. */
  readonly file: string
  /** Must occur exactly once in the file. */
  readonly original: string
  readonly replacement: string
}

/** An injected bug. */
export interface Bug {
  readonly name: string
  /** A short description of the mistake. */
  readonly description: string
  /** The folder with the system and its scenario, relative to the repository root. */
  readonly folder: string
  readonly patches: readonly Patch[]
}
