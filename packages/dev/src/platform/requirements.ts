/**
 * Refuses the development tools that need more than the runtime does, on the platforms that lack it.
 */
import { assertRunsOnNode, HoldfastError } from 'holdfast/internal'

/** `tool` is the subject of the error's sentence. @throws HF_CONFIG_INVALID (effect none) if it cannot run here. */
export function assertPlatformRuns(tool: string): void {
  assertRunsOnNode(tool)
  // The tools read the folders of packages.
  if (process.versions['pnp'] !== undefined)
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `${tool} does not support Plug'n'Play`,
      fix: 'Set `nodeLinker: node-modules` in .yarnrc.yml, and run `yarn install`.',
    })
}
