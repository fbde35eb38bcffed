/**
 * Loads the commands of `holdfast-dev`, which a production installation does not include.
 */
import type { Command } from 'commander'
import { OtherBuildError } from '../core/base/modules/build-check.ts'
import { importOptional, resolveOptional } from '../core/base/modules/optional-module.ts'
import { HoldfastError } from '../core/base/errors/error.ts'
import { addConsoleCommand } from './console/console-command.ts'

const ENTRY_POINT = 'holdfast-dev/cli'

const DEV_COMMANDS = [
  'dev',
  'db',
  'incident',
  'certs',
  'token',
  'sim',
  'replay',
  'conform',
  'map',
  'explain',
  'contracts',
  'export',
]

/** Adds the development commands, or placeholders that say how to install them. */
export async function addDevCommands(cli: Command): Promise<void> {
  cli
    .command('add-dev')
    .helpGroup('develop')
    .description('add or upgrade the development tools, after an installation from git')
    .action(async () => (await import('./install/add-dev.ts')).addDevTools(process.cwd()))
  if (!isInstalled()) return addPlaceholders(cli, notInstalledError)
  try {
    const tools = await importOptional<{ addCommands: (cli: Command) => void }>(ENTRY_POINT)
    tools.addCommands(cli)
  } catch (error) {
    // The other commands still work, and one of them is the remedy.
    if (!(error instanceof OtherBuildError)) throw error
    addPlaceholders(cli, () => error)
  }
}

function addPlaceholders(cli: Command, errorFor: (command: string) => HoldfastError): void {
  addConsoleCommand(cli)
  cli.addHelpText('after', '\nThe package holdfast-dev adds dev, sim, map and other commands.')
  for (const name of DEV_COMMANDS) {
    cli
      .command(name, { hidden: true })
      .allowUnknownOption()
      .allowExcessArguments()
      .action(() => {
        throw errorFor(name)
      })
  }
}

function notInstalledError(command: string): HoldfastError {
  return new HoldfastError('HF_USAGE', {
    detail: `\`holdfast ${command}\` needs the holdfast-dev package, which is not installed`,
    fix: 'Run `npm ci` without `--omit=dev`. If your project does not list it yet, run `npx --no-install holdfast add-dev`.',
  })
}

function isInstalled(): boolean {
  try {
    resolveOptional(ENTRY_POINT)
    return true
  } catch {
    return false
  }
}
