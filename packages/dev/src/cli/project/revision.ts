/**
 * Checks out another git revision of a folder in a temporary worktree, and removes it after use.
 *
 * Invariants:
 *   user-repository-is-untouched: The user's working tree, index and branches are not modified, even when this runs
 *     inside a git hook. None of the repository's hooks run.
 *   worktree-is-always-removed: The worktree is removed whatever `use` does, even if the process receives a signal or
 *     calls `process.exit`.
 *   workspaces-come-from-revision: Dependencies resolve to the currently installed packages. Workspace packages come
 *     from the revision, because otherwise the old code would import the new contracts.
 */
import { execFile, spawnSync } from 'node:child_process'
import { rmSync, statSync } from 'node:fs'
import { mkdir, mkdtemp, readdir, realpath, symlink } from 'node:fs/promises'
import { constants, tmpdir } from 'node:os'
import { dirname, join, relative, sep } from 'node:path'
import { promisify } from 'node:util'
import { HoldfastError } from 'holdfast/internal'

const run = promisify(execFile)

/** The timeout for each git command. */
const GIT_MS_MAX = 120_000

/**
 * Git sets these variables for hooks. They are cleared so that the checkout does not write old
 * files to the user's index.
 */
const CLEARED_HOOK_VARIABLES = {
  GIT_DIR: undefined,
  GIT_COMMON_DIR: undefined,
  GIT_WORK_TREE: undefined,
  GIT_INDEX_FILE: undefined,
}

/**
 * Calls `use` with a temporary copy of `folder` at a revision.
 *
 * @throws HF_USAGE (effect none) if the folder is not in a git repository or the revision does not
 *   exist.
 */
export async function atRevision<Result>(
  folder: string,
  revision: string,
  use: (folder: string) => Promise<Result>,
): Promise<Result> {
  const realFolder = await realpath(folder).catch(
    throwUsageError(`the folder ${folder} cannot be read`),
  )
  const root = await git(realFolder, ['rev-parse', '--show-toplevel']).catch(
    throwUsageError(`${folder} is not in a git repository`),
  )
  const commit = await git(realFolder, ['rev-parse', '--verify', `${revision}^{commit}`]).catch(
    throwUsageError(`revision '${revision}' does not exist in this repository`),
  )
  const tempFolder = await realpath(await mkdtemp(join(tmpdir(), 'holdfast-revision-')))
  const tree = join(tempFolder, 'tree')
  const remove = (): void => {
    // This fails if the checkout did not finish. `rmSync` then removes the partial copy.
    spawnSync('git', gitArguments(root, ['worktree', 'remove', '--force', tree]), gitOptions())
    rmSync(tempFolder, { recursive: true, force: true })
  }
  process.once('exit', remove).on('SIGINT', exitIfOnlyListener).on('SIGTERM', exitIfOnlyListener)
  try {
    await git(root, ['worktree', 'add', '--detach', '--quiet', tree, commit])
    await linkPackages(root, tree, realFolder)
    return await use(join(tree, relative(root, realFolder)))
  } finally {
    process.off('exit', remove).off('SIGINT', exitIfOnlyListener).off('SIGTERM', exitIfOnlyListener)
    remove()
  }
}

/**
 * Exits on a signal, so that the `exit` listener runs; Node.js skips it when a signal kills the
 * process. If the signal has another listener, that one stops the work, and `atRevision` then
 * cleans up normally.
 */
function exitIfOnlyListener(signal: 'SIGINT' | 'SIGTERM'): void {
  if (process.listenerCount(signal) === 1) process.exit(128 + constants.signals[signal])
}

/**
 * Calls `use` with a copy of `folder` at the version passed to `--previous-version`.
 *
 * @throws HF_USAGE (effect none) if the version is not `git:REVISION`, and as `atRevision` does.
 */
export async function withVersion<Result>(
  folder: string,
  version: string,
  use: (folder: string) => Promise<Result>,
): Promise<Result> {
  if (version.startsWith('git:') && version.length > 4) {
    // The path may be a scenario or a program file. The sources are then in its folder.
    const isFile = statSync(folder, { throwIfNoEntry: false })?.isFile() === true
    return atRevision(isFile ? dirname(folder) : folder, version.slice(4), use)
  }
  throw new HoldfastError('HF_USAGE', {
    detail: `--previous-version must be git: followed by a branch, tag or commit, such as git:main, not '${version}'`,
  })
}

async function git(folder: string, args: readonly string[]): Promise<string> {
  const { stdout } = await run('git', gitArguments(folder, args), gitOptions())
  return stdout.trim()
}

function gitArguments(folder: string, args: readonly string[]): readonly string[] {
  return ['-C', folder, '-c', 'core.hooksPath=/dev/null', ...args]
}

function gitOptions(): { readonly timeout: number; readonly env: NodeJS.ProcessEnv } {
  return { timeout: GIT_MS_MAX, env: { ...process.env, ...CLEARED_HOOK_VARIABLES } }
}

/**
 * Mirrors every `node_modules` that is visible from the folder or from a workspace package into the
 * worktree. Each workspace that is found is added to the set during iteration, once.
 */
async function linkPackages(root: string, tree: string, realFolder: string): Promise<void> {
  const segments = relative(root, realFolder).split(sep).filter(Boolean)
  const directories = new Set([
    '',
    ...segments.map((_, index) => join(...segments.slice(0, index + 1))),
  ])
  for (const directory of directories) {
    // Sequential, because each step may add directories to the set.
    await linkEach(
      join(root, directory, 'node_modules'),
      join(tree, directory, 'node_modules'),
      (target) => {
        const workspace = findWorkspace(root, target)
        if (workspace === undefined) return target
        directories.add(workspace)
        return join(tree, workspace)
      },
    )
  }
}

async function linkEach(
  from: string,
  to: string,
  targetOf: (found: string) => string,
): Promise<void> {
  const names = await readdir(from).catch((): string[] => [])
  if (names.length === 0) return
  await mkdir(to, { recursive: true })
  await Promise.all(
    names.map(async (name) => {
      if (name.startsWith('@')) return linkEach(join(from, name), join(to, name), targetOf)
      await symlink(targetOf(await realpath(join(from, name))), join(to, name))
    }),
  )
}

/**
 * Returns the path of a workspace package relative to the root, or `undefined` for an installed
 * package.
 */
function findWorkspace(root: string, target: string): string | undefined {
  const directory = relative(root, target)
  const isOutside = directory.startsWith('..') || directory.split(sep).includes('node_modules')
  return isOutside ? undefined : directory
}

function throwUsageError(detail: string): (cause: unknown) => never {
  return (cause) => {
    throw new HoldfastError('HF_USAGE', {
      detail,
      fix: 'Use a folder inside a git repository, and an existing branch, tag or commit.',
      cause,
    })
  }
}
