/**
 * The output of `holdfast --help`, which fits on a screen of 24 lines and 80 columns.
 *
 * A command with a `summary` is an everyday command, and gets a line of its own. The others are
 * listed by name, in their groups.
 */
import type { Command, Help } from 'commander'

/** Formats the help of the top-level command. */
export function formatOverview(cli: Command, help: Help): string {
  const visible = help.visibleCommands(cli).filter((each) => each.name() !== 'help')
  const everyday = visible.filter((each) => each.summary() !== '')
  const others = visible.filter((each) => each.summary() === '')
  const groups = Map.groupBy(others, (each) => each.helpGroup())
  const row = (term: string, text: string): string =>
    `  ${term.padEnd(14)}${help.boxWrap(text, 64).replaceAll('\n', '\n'.padEnd(17))}`
  return [
    'Usage: holdfast <command> [options]',
    '',
    ...everyday.map((each) => row(each.name(), each.summary())),
    '',
    'More commands:',
    ...[...groups].map(([group, all]) => row(group, all.map((each) => each.name()).join(', '))),
    '',
    'Run `holdfast <command> --help` for details, or `holdfast --version`.',
    '',
  ].join('\n')
}
