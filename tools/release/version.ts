/** The edit that changes the packages' version. */

/** Returns the new text of a file. */
export type Edit = (path: string, text: string) => string

/** A workspace, or the root as an example reaches it. */
const LINKED_PACKAGE = /^(?:packages\/[^/]+|\.\.(?:\/\.\.)*)$/

/** Sets the version in the manifests and lock files, and gives it to the changelog's unreleased section. */
export function setVersion(runtime: string, version: string): Edit {
  const update = (manifest: {
    version: string
    peerDependencies?: Record<string, string>
  }): void => {
    manifest.version = version
    if (manifest.peerDependencies?.[runtime] !== undefined)
      manifest.peerDependencies[runtime] = version
  }
  return (path, text) => {
    if (path === 'CHANGELOG.md') return text.replace(/^## Unreleased$/m, `## ${version}`)
    const isManifest = /^(?:packages\/[^/]+\/)?package\.json$/.test(path)
    if (!isManifest && !path.endsWith('package-lock.json')) return text
    const json = JSON.parse(text)
    if (json.name === runtime || isManifest) update(json)
    for (const folder of Object.keys(json.packages ?? {})) {
      // A lock file lists its own project under the empty path, and a linked package under the path to it.
      const isOurs = folder === '' ? json.name === runtime : LINKED_PACKAGE.test(folder)
      if (isOurs) update(json.packages[folder])
    }
    return `${JSON.stringify(json, null, 2)}\n`
  }
}
