/**
 * The `create-holdfast` command. It checks all input before it writes the first file.
 */
import { spawnSync } from 'node:child_process'
import { resolve } from 'node:path'
import { CommanderError } from 'commander'
import { choose, type Flags, parseFlags } from './choices.ts'
import { IS_PUBLISHED } from './manifest.ts'
import { readTarballs, renderProject, writeFiles } from './project-files.ts'
import { projectName } from './target.ts'
import { UsageError } from './usage-error.ts'

/**
 * Runs the command, and returns its exit code: 0 for success, 2 for incorrect usage, 3 for a problem
 * in the environment, and 130 if the user cancels.
 *
 * `pack` is called if `--packages` is missing. It builds the tarballs and returns their folder.
 */
export async function create(args: readonly string[], pack?: () => string): Promise<number> {
  try {
    return await createProject(parseFlags(args), pack)
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2
    console.error(`error: ${error instanceof Error ? error.message : String(error)}`)
    return error instanceof UsageError ? 2 : 3
  }
}

async function createProject(flags: Flags, pack: (() => string) | undefined): Promise<number> {
  const choices = await choose(flags)
  if (choices === undefined) return 130
  const { folder, template, db } = choices
  const tarballs = IS_PUBLISHED ? [] : readTarballs(flags.packages ?? pack?.())
  const sources = renderProject({ name: projectName(folder), template, db })
  writeFiles(folder, new Map([...sources, ...tarballs]))
  console.log(`Created ${resolve(folder)}.`)
  if (flags.install) install(folder)
  const steps = [`cd ${quote(folder)}`, ...(flags.install ? [] : ['npm install']), 'npm run dev']
  console.log(`\nNext:\n${steps.map((step) => `  ${step}`).join('\n')}`)
  return 0
}

function install(folder: string): void {
  console.log('Installing dependencies...')
  // On Windows, npm is a script that needs a shell.
  const { status } = spawnSync('npm install --no-audit --no-fund', {
    cwd: folder,
    shell: true,
    stdio: ['ignore', 'inherit', 'inherit'],
  })
  if (status !== 0)
    throw new Error(
      `The project was created, but \`npm install\` failed. Run it again in ${folder}.`,
    )
}

function quote(path: string): string {
  return /^[\w./:\\-]+$/.test(path) ? path : `"${path}"`
}
