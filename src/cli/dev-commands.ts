/**
 * Loads the commands of `holdfast-dev`, which a production installation does not include.
 */
import type { Command } from 'commander'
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
  if (isInstalled()) {
    const { addCommands } = await importOptional<{ addCommands: (cli: Command) => void }>(
      ENTRY_POINT,
    )
    return addCommands(cli)
  }
  addConsoleCommand(cli)
  cli.addHelpText('after', '\nThe package holdfast-dev adds dev, sim, map and other commands.')
  for (const name of DEV_COMMANDS) {
    cli
      .command(name, { hidden: true })
      .allowUnknownOption()
      .allowExcessArguments()
      .action(() => {
        throw new HoldfastError('HF_USAGE', {
          detail: `\`holdfast ${name}\` needs the holdfast-dev package, which is not installed`,
          fix: 'Run `npm ci` without `--omit=dev`, or add the same version of holdfast-dev as a development dependency, as its installation guide shows (docs/library/install.md).',
        })
      })
  }
}

function isInstalled(): boolean {
  try {
    resolveOptional(ENTRY_POINT)
    return true
  } catch {
    return false
  }
}
