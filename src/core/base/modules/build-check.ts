/**
 * Refuses development tools that were built with other sources of the runtime, whose internals they use. The versions
 * do not show that, because many commits have the same one.
 */
import { HoldfastError } from '../errors/error.ts'

/** The hash of the runtime's sources, which `tools/build.ts` puts in its place. */
declare const SOURCES_HASH: string

/** The error for development tools from another build. */
export class OtherBuildError extends HoldfastError {}

/** The build makes each entry point of the development tools call this first. @throws HF_USAGE */
export function assertSameBuild(sourcesHash: string): void {
  if (sourcesHash === SOURCES_HASH) return
  throw new OtherBuildError('HF_USAGE', {
    detail: 'holdfast-dev belongs to another build of Holdfast than the installed one',
    fix: 'After an installation from git, run `npx --no-install holdfast add-dev`. Otherwise, upgrade both packages together.',
  })
}
