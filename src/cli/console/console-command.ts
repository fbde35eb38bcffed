/**
 * Defines `holdfast console`. `holdfast-dev` adds the options that attach it to admin ports.
 */
import type { Command } from 'commander'
import { JSON_OPTION } from '../arguments.ts'

/** Adds the command, and returns it. */
export function addConsoleCommand(cli: Command): Command {
  return cli
    .command('console')
    .helpGroup('operate')
    .description('serve the web console for the database of DATABASE_URL')
    .option('--read-only', 'reject all changes')
    .option('--port <port>', 'port of the console (default: 4900, or any free port)')
    .option('--by <name>', 'name for the audit log (default: the current user)')
    .option(...JSON_OPTION)
    .action(async (options) => (await import('./console.ts')).runDatabaseConsole(options))
}
